package gpu

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/agent/probe"
	"rcd/model"
)

// watched is a host that also records what an agent receives besides faults for an operator.
type watched struct {
	*host
	checked  map[string]string // the last fault with a check of each device
	standing []model.Fault
	leased   []string
	changes  int
}

// start opens the devices again in a boot, and scans as the start of an agent does.
func (w *watched) start(lib probe.Library, boot string) {
	w.t.Helper()
	w.checked, w.standing, w.changes = map[string]string{}, nil, 0
	w.CheckedFault = func(f model.Fault) error { w.checked[f.Device] = f.Detail; return nil }
	w.Standing = func(all []model.Fault) { w.standing = all }
	w.Leased = func() []string { return w.leased }
	w.Changed = func() { w.changes++ }
	w.host = w.open(lib)
	w.boot = boot
	w.declare()
	w.scan()
}

// usable returns the devices that pass CheckDriver.
func (w *watched) usable() string {
	var names []string
	for _, p := range w.Passed() {
		names = append(names, p.Device)
	}
	return strings.Join(names, " ")
}

func TestDevicesAreWithheldFromTheFirstScanUntilTheDriverWorks(t *testing.T) {
	mismatch := fmt.Errorf("%w: %w", probe.ErrAbsent, probe.ErrNotReady)
	for name, tt := range map[string]struct {
		devices []string
		before  bool // an earlier agent has seen the GPUs
		gpus    []probe.GPU
		err     error
	}{
		"no fabric":              {nil, false, failing(failing(rack("ab"), 0, probe.ErrNotReady), 1, probe.ErrNotReady), nil},
		"not loaded":             {nil, true, nil, probe.ErrAbsent},
		"hangs":                  {nil, true, nil, probe.ErrHung},
		"the driver is lost":     {nil, true, nil, probe.ErrLost},
		"listed, not loaded":     {[]string{"gpu0", "gpu1"}, true, nil, probe.ErrAbsent},
		"listed, and never seen": {[]string{"gpu0", "gpu1"}, false, nil, mismatch},
	} {
		t.Run(name, func(t *testing.T) {
			w, lib := &watched{host: newHost(t, tt.devices...)}, new(fakeLibrary)
			if tt.before {
				w.start(lib.show(rack("ab"), nil), "first")
			}
			for range 2 {
				w.start(lib.show(tt.gpus, tt.err), "second")
				if len(w.checked) != 2 || len(w.faults) != 0 || w.usable() != "" {
					t.Fatalf("faults with a check %v, others %v, usable %q", w.checked, w.faults, w.usable())
				}
				if tt.before && w.LastLabels()["gpu1"]["uuid"] != "GPU-b" {
					t.Errorf("labels %v", w.LastLabels())
				}
			}
			clear(w.checked)
			w.scan()
			if len(w.checked) != 0 || len(w.standing) != 2 {
				t.Errorf("the next scan: new %v, standing %v", w.checked, w.standing)
			}
			lib.show(rack("ab"), nil)
			w.scan()
			if w.usable() != "gpu0 gpu1" || len(w.standing) != 0 || w.changes != 0 {
				t.Errorf("repaired: usable %q, standing %v, %d changes", w.usable(), w.standing, w.changes)
			}
		})
	}
}

func TestOnlyTheDeviceOfALostGPUWaitsForAnOperator(t *testing.T) {
	w, lib := &watched{host: newHost(t)}, new(fakeLibrary)
	w.start(lib.show(rack("abc"), nil), "")
	w.start(lib.show(unnamed(rack("ac"), probe.ErrLost, ""), nil), "")
	if len(w.faults) != 1 || w.faults["gpu1"] == "" || len(w.checked) != 0 || w.usable() != "gpu0 gpu2" {
		t.Errorf("faults %v, with a check %v, usable %q", w.faults, w.checked, w.usable())
	}
	if !slices.Equal(w.standing, []model.Fault{{Device: "gpu1", Detail: w.faults["gpu1"], Cause: "the GPU does not work: " + probe.ErrLost.Error()}}) {
		t.Errorf("standing %v", w.standing)
	}
	if got := w.Examine(t.Context(), []string{"gpu0", "gpu1"}); got.Origin != model.OriginDevice || len(got.Faults) != 1 {
		t.Errorf("after a failed job: %+v", got)
	}
}
