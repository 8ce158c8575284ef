package gpu

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/probe"
)

// want checks the usable devices and the replaced names.
func (w *watched) want(when, usable string, replaced ...string) {
	w.t.Helper()
	if w.usable() != usable || !slices.Equal(w.Replaced(), replaced) {
		w.t.Errorf("%s: usable %q, replaced %v; want %q, %v", when, w.usable(), w.Replaced(), usable, replaced)
	}
}

func TestReplacedNamesStayUntilTheyAreUsedAgain(t *testing.T) {
	w, lib := &watched{host: newHost(t)}, new(fakeLibrary)
	w.start(lib.show(rack("ab"), nil), "")
	lib.show(divided(rack("ab"), 0, "p", "q"), nil)
	w.scan()
	w.want("under the running agent", "gpu1")
	if why, _ := w.Unfit([]string{"gpu0"}); w.changes != 1 || len(why) != 1 || len(w.checked)+len(w.faults) != 0 {
		t.Errorf("%d changes, unfit %v, faults %v, %v", w.changes, why, w.checked, w.faults)
	}
	for range 2 {
		w.start(lib, "")
		w.want("MIG on", "gpu1 gpu0-mig0 gpu0-mig1", "gpu0")
	}
	w.start(lib.show(rack("ab"), nil), "")
	w.want("MIG off", "gpu0 gpu1", "gpu0-mig0", "gpu0-mig1")
	if w.changes != 0 {
		t.Errorf("%d changes after a start", w.changes)
	}
}

func TestANewCardAnswersTheFaultOfTheMissingOne(t *testing.T) {
	w, lib := &watched{host: newHost(t)}, new(fakeLibrary)
	w.start(lib.show(rack("ab"), nil), "")
	w.start(lib.show(rack("a"), nil), "")
	w.want("missing", "gpu0")
	if len(w.faults) != 0 || !strings.Contains(w.checked["gpu1"], "GPU-b") {
		t.Errorf("faults %v, with a check %v", w.faults, w.checked)
	}
	lib.show(swapped(rack("abc"), 1, "x"), nil)
	w.scan()
	if w.changes != 1 || w.UUID("gpu1") != "GPU-b" {
		t.Errorf("%d changes; gpu1 is %s before the agent has started over", w.changes, w.UUID("gpu1"))
	}
	w.start(lib, "")
	w.want("replaced, and one added", "gpu0 gpu1 gpu2")
}

func TestALeaseKeepsOtherFormsOfItsGPUOutOfThePool(t *testing.T) {
	split := func(instances ...string) []probe.GPU { return divided(rack("a"), 0, instances...) }
	for name, tt := range map[string]struct {
		listed        []string
		before, after []probe.GPU
		leased        string
		during, then  string
	}{
		"split":          {nil, rack("a"), split("p"), "gpu0", "", "gpu0-mig0"},
		"joined":         {nil, split("p", "q"), rack("a"), "gpu0-mig1", "", "gpu0"},
		"split anew":     {nil, split("p", "q"), split("p", "r", "s"), "gpu0-mig1", "gpu0-mig0", "gpu0-mig0 gpu0-mig1 gpu0-mig2"},
		"another card":   {nil, rack("a"), swapped(rack("a"), 0, "x"), "gpu0", "", "gpu0"},
		"listed, split":  {[]string{"gpu0"}, rack("a"), split("p"), "gpu0", "", "gpu0-mig0"},
		"listed, joined": {[]string{"gpu0@GPU-a"}, split("p"), rack("a"), "gpu0-mig0", "", "gpu0"},
	} {
		t.Run(name, func(t *testing.T) {
			w, lib := &watched{host: newHost(t, tt.listed...)}, new(fakeLibrary)
			w.Auto = true
			w.start(lib.show(tt.before, nil), "")
			w.leased = []string{tt.leased}
			lib.show(tt.after, nil)
			w.scan()
			if w.changes != 0 {
				t.Error("the list has changed under the lease")
			}
			w.want("under the lease", tt.during)
			w.start(lib, "")
			w.want("after a restart", tt.during)
			w.leased = nil
			w.scan()
			if w.changes != 1 {
				t.Errorf("%d changes after the lease", w.changes)
			}
			w.start(lib, "")
			if w.usable() != tt.then {
				t.Errorf("after the lease: usable %q, want %q", w.usable(), tt.then)
			}
		})
	}
}

func TestInstancesMayBeCreatedLate(t *testing.T) {
	all := divided(rack("a"), 0, "p", "q")
	for name, tt := range map[string]struct {
		boot         string
		gpus         []probe.GPU
		during, then string
	}{
		"MIG is still off": {"second", rack("a"), "", "gpu0"},
		"one of two":       {"second", divided(rack("a"), 0, "p"), "gpu0-mig0", "gpu0-mig0"},
		"none, same boot":  {"first", divided(rack("a"), 0), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			synctest.Test(t, func(t *testing.T) {
				w, lib := &watched{host: h}, new(fakeLibrary)
				w.t = t
				w.start(lib.show(all, nil), "first")
				w.start(lib.show(tt.gpus, nil), tt.boot)
				time.Sleep(silentFor - time.Second)
				w.scan()
				w.want("at first", tt.during)
				if w.checked["gpu0-mig1"] == "" || len(w.faults) != 0 || w.changes != 0 {
					t.Errorf("faults with a check %v, others %v, %d changes", w.checked, w.faults, w.changes)
				}
				lib.show(all, nil)
				w.scan()
				w.want("created", "gpu0-mig0 gpu0-mig1")

				w.start(lib.show(tt.gpus, nil), "third")
				time.Sleep(silentFor)
				w.scan()
				if w.changes != 1 {
					t.Errorf("%d changes after the wait", w.changes)
				}
				w.start(lib, "third")
				if w.usable() != tt.then || !slices.Contains(w.Replaced(), "gpu0-mig1") {
					t.Errorf("never created: usable %q, replaced %v", w.usable(), w.Replaced())
				}
			})
		})
	}
}

// Otherwise the agent would start over at each scan.
func TestTheListChangesOnlyWhenItIsStored(t *testing.T) {
	w, lib := &watched{host: newHost(t)}, new(fakeLibrary)
	w.start(lib.show(rack("ab"), nil), "")
	if err := errors.Join(os.Remove(w.file), os.MkdirAll(w.file+"/in the way", 0o700)); err != nil {
		t.Fatal(err)
	}
	lib.show(swapped(rack("ab"), 1, "x"), nil)
	w.scan()
	if w.changes != 0 || w.checked["gpu1"] == "" || w.usable() != "gpu0" {
		t.Errorf("%d changes, faults %v, usable %q", w.changes, w.checked, w.usable())
	}
	if err := os.RemoveAll(w.file); err != nil {
		t.Fatal(err)
	}
	w.scan()
	if w.changes != 1 {
		t.Errorf("%d changes after the repair", w.changes)
	}
}

func TestAutoDoesNotWaitForADriverThatIsNotInstalled(t *testing.T) {
	h := newHost(t)
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, err := h.open(new(fakeLibrary).show(nil, probe.ErrNotInstalled)).Declare(t.Context())
		if !errors.Is(err, ErrNoGPU) || !errors.Is(err, probe.ErrNotInstalled) || time.Since(start) > 0 {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

func TestAutoShowsOnOneDeviceThatTheDriverIsNotReady(t *testing.T) {
	notReady := fmt.Errorf("%w: %w", probe.ErrAbsent, probe.ErrNotReady)
	for usable, c := range map[string]struct {
		gpus     []probe.GPU
		replaced []string
	}{
		"gpu0 gpu1":      {rack("ab"), nil},
		"gpu1 gpu0-mig0": {divided(rack("ab"), 0, "p"), []string{"gpu0"}},
	} {
		w, lib := &watched{host: newHost(t)}, new(fakeLibrary)
		for range 2 {
			w.start(lib.show(nil, notReady), "")
			w.want("before it is", "")
			if len(w.checked) != 1 || w.checked["gpu0"] != notReady.Error() || len(w.faults) != 0 {
				t.Errorf("faults with a check %v, others %v", w.checked, w.faults)
			}
		}
		lib.show(nil, nil)
		w.scan()
		w.want("while it lists no GPU", "")
		lib.show(c.gpus, nil)
		w.scan()
		if w.changes != 1 || w.usable() != "" {
			t.Errorf("%d changes, usable %q", w.changes, w.usable())
		}
		w.start(lib, "")
		w.want("when it is", usable, c.replaced...)
	}
}
