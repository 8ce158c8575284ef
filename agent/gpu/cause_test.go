package gpu

import (
	"fmt"
	"strings"
	"testing"

	"rcd/agent/probe"
	"rcd/model"
)

func TestGPUsWithTheSameFaultReportTheSameCause(t *testing.T) {
	failing := func(err error) []probe.GPU {
		gpus := rack("abc")
		for i := 1; i < len(gpus); i++ {
			gpus[i].Err = fmt.Errorf("read %s: %w", gpus[i].UUID, err)
		}
		return gpus
	}
	for name, after := range map[string][]probe.GPU{
		"missing": rack("a"), "replaced": rack("ade"), "lost": failing(probe.ErrLost), "not ready": failing(probe.ErrNotReady), "XID": rack("abc"),
	} {
		faults := map[string]model.Fault{}
		h := newHost(t, "gpu0", "gpu1", "gpu2")
		h.Report = func(f model.Fault) error { faults[f.Device] = f; return nil }
		lib := new(fakeLibrary).show(rack("abc"), nil)
		h = h.open(lib)
		h.scan()
		lib.show(after, nil)
		h.scan()
		if name == "XID" {
			health := NewHealth(h.Devices, func() map[uint64]probe.Meaning { return nil }, func(string) []Job { return nil })
			health.report("gpu1", probe.Event{XID: probe.XIDOffTheBus})
			health.report("gpu2", probe.Event{XID: probe.XIDOffTheBus})
		}
		b, c := faults["gpu1"], faults["gpu2"]
		if b.Cause == "" || b.Cause != c.Cause || !strings.Contains(b.Detail, "GPU-b") {
			t.Errorf("%s: %+v and %+v, want one cause, and the UUID in the detail", name, b, c)
		}
	}
}
