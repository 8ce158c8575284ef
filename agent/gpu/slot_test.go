package gpu

import (
	"fmt"
	"testing"

	"rcd/internal/testing/amdtree"
)

func TestASlotGetsNoGPUEvenIfNoneIsADevice(t *testing.T) {
	for want, root := range map[string]string{
		"map[CUDA_VISIBLE_DEVICES: HIP_VISIBLE_DEVICES:] 0":                       t.TempDir(),
		"map[CUDA_VISIBLE_DEVICES: HIP_VISIBLE_DEVICES:] 2":                       driverTree(t, "ab"),
		"map[CUDA_VISIBLE_DEVICES: HIP_VISIBLE_DEVICES: ROCR_VISIBLE_DEVICES:] 1": amdtree.New(t, t.TempDir(), amdtree.Card{Bus: 0x20, Serial: 2}).Root,
	} {
		h := newHost(t, "machine").open(nil)
		h.Root, h.canClose = root, func() bool { return true }
		for _, place := range []Place{OnHost, InContainer} {
			a := h.Access(t.Context(), Request{Devices: []string{"cpu/1"}, Place: place})
			gpus := 0
			for _, n := range a.Closed {
				isRenderNode := n.Major == drmMajor && n.Minor >= firstRenderMinor
				if n.Major == nvidiaMajor || isRenderNode {
					gpus++
				}
			}
			if got := fmt.Sprint(a.Env, gpus); got != want || a.GPUs+len(a.UUIDs)+len(a.ToolkitNames)+len(a.ToolkitFiles)+len(a.Files) > 0 {
				t.Errorf("place %d: %+v, want %s", place, a, want)
			}
		}
	}
}
