package gpu

import (
	"slices"
	"testing"
)

func TestOnlyAContainerWithAGPUGetsTheIMEXChannels(t *testing.T) {
	const channel = "/dev/nvidia-caps-imex-channels/channel0"
	root := driverTree(t, "a")
	touch(t, root, channel)
	h := autoHost(t, root, new(fakeLibrary).show(rack("a"), nil), false)
	for device, want := range map[string]bool{"gpu0": true, "board": false} {
		if a := h.Access(t.Context(), Request{Devices: []string{device}, Place: InContainer}); slices.Contains(a.Files, channel) != want {
			t.Errorf("%s has %q", device, a.Files)
		}
	}
}
