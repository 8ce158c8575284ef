package gpu

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/agent/probe"
	"rcd/model"
)

func setSeesHostPIDs(t *testing.T, sees bool) {
	before := probe.SeesHostPIDs
	probe.SeesHostPIDs = func() bool { return sees }
	t.Cleanup(func() { probe.SeesHostPIDs = before })
}

// dividedHost returns a host whose first device has two parts.
func dividedHost(t *testing.T, devices ...string) *host {
	setSeesHostPIDs(t, true)
	h := newHost(t, devices...)
	h.Config.Devices[0].Parts, h.Root = 2, t.TempDir()
	return h
}

func sizedRack(letters, vram string) *fakeLibrary {
	gpus := rack(letters)
	for i := range gpus {
		gpus[i].Facts = probe.Facts{"vram": vram}
	}
	return new(fakeLibrary).show(gpus, nil)
}

func TestPartsShareTheFateOfTheirGPU(t *testing.T) {
	lib := sizedRack("ab", "80G")
	h := dividedHost(t, "gpu1", "gpu0").open(lib)
	h.scan()
	if got := h.Environment([]string{"gpu1-2of2"})["CUDA_VISIBLE_DEVICES"]; got != "GPU-b" {
		t.Errorf("a part sees %q, want GPU-b", got)
	}
	if !slices.Contains(h.Passed(), model.PassedCheck{Device: "gpu1-2of2", Check: model.CheckDriver}) {
		t.Errorf("passed %v, want the parts", h.Passed())
	}
	lib.show(rack("a"), nil)
	h.scan()
	if len(h.faults) != 3 || h.faults["gpu1"] == "" || h.faults["gpu1-1of2"] == "" || h.faults["gpu1-2of2"] == "" {
		t.Errorf("faults %v, want gpu1 and its parts", h.faults)
	}
	for _, part := range []string{"gpu1-1of2", "gpu1-1of4"} {
		if reasons, _ := h.Unfit([]string{part}); reasons[part] == "" {
			t.Errorf("a job can start on %s without its GPU", part)
		}
	}
}

func TestARenamedGPUWaitsForTheLeaseOfItsPart(t *testing.T) {
	lib := sizedRack("a", "80G")
	h := dividedHost(t, "old@GPU-a").open(lib)
	h.scan()
	h.Config.Devices, h.Leased = devicesNamed("new@GPU-a"), func() []string { return []string{"old-1of2"} }
	h = h.open(lib)
	h.scan()
	if !strings.Contains(h.faults["new"], "has a lease on the same GPU") {
		t.Errorf("faults %v, want new to wait", h.faults)
	}
}

func TestAWholeDeviceMayBeNamedLikeAPart(t *testing.T) {
	h := newHost(t, "x@GPU-a", "x-1of2@GPU-b").open(sizedRack("ab", "80G"))
	h.scan()
	if h.IsPart("x-1of2") || h.UUID("x-1of2") != "GPU-b" {
		t.Errorf("x-1of2 is %s, want all of GPU-b", h.UUID("x-1of2"))
	}
}

// unlistingLibrary is a driver that cannot list processes.
type unlistingLibrary struct {
	*fakeLibrary
	probe.Health
}

func (unlistingLibrary) Use(context.Context, string) (probe.Use, error) {
	return probe.Use{Unlisted: true}, nil
}

func (l unlistingLibrary) GPUs(ctx context.Context) ([]probe.GPU, error) {
	return l.fakeLibrary.GPUs(ctx)
}

func TestAGPUThatCannotBeDividedStaysOutOfService(t *testing.T) {
	split := rack("a")
	split[0].MIG, split[0].Instances = true, []probe.Instance{{UUID: "MIG-a", Facts: probe.Facts{"vram": "40G"}}}
	for _, tt := range []struct {
		device string
		lib    probe.Library
		want   string
	}{
		{"gpu0", sizedRack("a", "4096M"), "smaller than"},
		{"gpu0", sizedRack("a", ""), "size"},
		{"gpu0-mig0", new(fakeLibrary).show(split, nil), "MIG"},
		{"fpga", sizedRack("a", "80G"), "only NVIDIA and AMD"},
		{"gpu0", unlistingLibrary{fakeLibrary: sizedRack("a", "80G")}, "does not list"},
	} {
		h := dividedHost(t, tt.device).open(tt.lib)
		h.scan()
		if got := h.faults[tt.device+"-1of2"]; !strings.Contains(got, tt.want) || len(h.Passed()) > 0 {
			t.Errorf("%s: fault %q, passed %v, want %q", tt.device, got, h.Passed(), tt.want)
		}
	}
}

func TestAHostThatCannotAttributeMemoryOffersTheWholeGPU(t *testing.T) {
	for why, arrange := range map[string]func(*host){
		"container": func(*host) { setSeesHostPIDs(t, false) },
		"WSL2": func(h *host) {
			if err := os.MkdirAll(filepath.Join(h.Root, wslFile), 0o700); err != nil {
				t.Fatal(err)
			}
		},
	} {
		h := dividedHost(t, "gpu0", "sim")
		h.Config.Devices[1].Simulated, h.Config.Devices[1].Parts = true, 2
		arrange(h)
		_, notices := offered(h.Config.Devices, h.Root, new(fakeLibrary))
		if len(notices) != 1 || !strings.Contains(notices[0], why) {
			t.Errorf("notices %q, want one about %s", notices, why)
		}
		if h = h.open(sizedRack("a", "80G")); h.Parts("gpu0") != nil || len(h.Parts("sim")) != 2 {
			t.Errorf("%s: parts %v and %v, want only simulated ones", why, h.Parts("gpu0"), h.Parts("sim"))
		}
	}
}
