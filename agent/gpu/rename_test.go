package gpu

import (
	"slices"
	"strings"
	"testing"

	"rcd/agent/probe"
)

// configure replaces the list of devices for the next start, as in "auto big@GPU-a".
func (w *watched) configure(list string) {
	names := strings.Fields(list)
	w.Auto = slices.Contains(names, "auto")
	w.Config.Devices = devicesNamed(slices.DeleteFunc(names, func(name string) bool { return name == "auto" })...)
}

func TestAnEditOfTheDevicesGivesNoLeasedGPUASecondJob(t *testing.T) {
	for name, tt := range map[string]struct {
		before, leased, after string
		during, then          string // the usable devices
	}{
		"an entry is removed":               {"auto gpu0", "gpu0", "auto", "gpu0 gpu1", "gpu0 gpu1"},
		"an entry with a UUID is removed":   {"auto gpu5@GPU-a", "gpu5", "auto", "gpu1 gpu5", "gpu1 gpu5"},
		"an entry with a name is removed":   {"auto big@GPU-a", "big", "auto", "gpu1", "gpu0 gpu1"},
		"a GPU is named by its UUID":        {"auto", "gpu0", "auto big@GPU-a", "gpu1", "big gpu1"},
		"a GPU is named by its address":     {"auto", "gpu0", "auto big@01:00.0", "gpu1", "big gpu1"},
		"an entry is renamed":               {"x@GPU-a gpu1", "x", "y@GPU-a gpu1", "gpu1", "y gpu1"},
		"two entries exchange their GPUs":   {"x@GPU-a y@GPU-b", "x", "x@GPU-b y@GPU-a", "", "x y"},
		"an entry gets the UUID of its GPU": {"gpu0 gpu1", "gpu0", "gpu0@GPU-a gpu1", "gpu0 gpu1", "gpu0 gpu1"},
	} {
		t.Run(name, func(t *testing.T) {
			w, lib := &watched{host: newHost(t)}, new(fakeLibrary).show(rack("ab"), nil)
			w.configure(tt.before)
			w.start(lib, "")
			w.leased = []string{tt.leased}
			w.configure(tt.after)
			for range 2 {
				w.start(lib, "")
				w.want("under the lease", tt.during)
			}
			w.leased = nil
			w.scan()
			if w.changes > 0 {
				w.start(lib, "")
			}
			w.want("after the lease", tt.then)
		})
	}
}

func TestAGPUWithoutItsEntryReturnsOnceTheDriverWorks(t *testing.T) {
	w, lib := &watched{host: newHost(t)}, new(fakeLibrary).show(rack("ab"), nil)
	w.configure("auto gpu0")
	w.start(lib, "")
	w.configure("auto")
	w.start(lib.show(nil, probe.ErrNotReady), "")
	lib.show(rack("ab"), nil)
	w.scan()
	if w.changes != 1 {
		t.Errorf("the agent has started over %d times, want once", w.changes)
	}
	w.start(lib, "")
	w.want("with the driver", "gpu0 gpu1")
}
