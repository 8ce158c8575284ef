package gpus

import (
	"strings"
	"testing"
)

func TestTheAgentAdvertisesWhatTheLibraryReports(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetMIG(1, 2)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1-mig0", "gpu1-mig1")
	if got := h.MustRC("run", "-d", "box:gpu1-mig1", "--", "printenv", "CUDA_VISIBLE_DEVICES"); got != d.SliceUUID(1, 1) {
		t.Errorf("the job sees %q, want %q", got, d.SliceUUID(1, 1))
	}
	if got := h.Label("gpu0", "uuid"); got != d.UUID(0) {
		t.Errorf("gpu0 has the UUID %q, want %q", got, d.UUID(0))
	}
	d.XID(0, 119)
	h.WaitState("unhealthy", "gpu0")
	if reason := h.Devices()["gpu0"].QuarantineReason; !strings.Contains(reason, "XID 119") {
		t.Errorf("the reason is %q", reason)
	}
}
