package history

import (
	"strings"
	"testing"
	"time"
)

// withReturns returns a history that breaks no law. On one device, j-1 is preempted for j-2, which fails and keeps
// the device in the hold j-3. j-4 takes that over. Then j-1 runs again, is requeued, and succeeds.
func withReturns() *History {
	const gpu = "box:gpu0"
	on := []string{gpu}
	return &History{
		Length: time.Minute, PreemptAfter: time.Second,
		Submits: []Submit{
			{Mark: "a", IDs: []string{"j-1"}, Preemptible: true},
			{Mark: "b", IDs: []string{"j-2"}, Keep: true, Exit: 3},
			{Mark: "c", IDs: []string{"j-4"}},
		},
		Requeues: []Requeue{{Job: "j-1", Running: true}},
		Ends:     []End{{"j-1", 9 * time.Second}},
		Reads: []Read{{
			Call: 100 * ms, Return: 110 * ms, Waiting: []Waiting{{Job: "j-2", Claims: true}},
			Devices: []Device{{ID: gpu, State: "busy", Job: "j-1", Lease: 1, Preemptible: true, Claimed: "j-2"}},
		}},
		Jobs: []Job{
			{ID: "j-1", Mark: "a", State: "succeeded", Code: "exited", Exit: zero(), Lease: 8, Devices: on, Ended: true, Requeues: 1, Preemptions: 1},
			{ID: "j-2", Mark: "b", State: "failed", Code: "exited", Exit: new(3), Lease: 2, Devices: on, Ended: true, Limit: time.Hour, KeptBy: "j-3"},
			{ID: "j-3", State: "killed", Code: "released", Lease: 4, Devices: on, Ended: true, Limit: time.Minute, Inherits: "j-2"},
			{ID: "j-4", Mark: "c", State: "succeeded", Code: "exited", Exit: zero(), Lease: 6, Devices: on, Ended: true, Limit: 59 * time.Minute, Inherits: "j-3"},
		},
		Uses: []Use{
			{gpu, Begin, "j-1", 1, 1}, {gpu, Signal, "j-1", 1, 1}, {gpu, Begin, "j-2", 2, 1}, {gpu, Begin, "j-4", 6, 1},
			{gpu, Begin, "j-1", 7, 2}, {gpu, Begin, "j-1", 8, 3}, {gpu, Finish, "j-1", 8, 3},
		},
	}
}

func TestEachBrokenRuleOfStopsAndKeptDevicesIsFound(t *testing.T) {
	if found := withReturns().Check(); len(found) > 0 {
		t.Fatalf("%+v", found)
	}
	for text, broken := range map[string]func(*History){
		"was preempted, and is not":      func(h *History) { h.Submits[0].Preemptible = false },
		"may run for 10s":                func(h *History) { h.PreemptAfter = 10 * time.Second },
		"after 0 requests":               func(h *History) { h.Requeues = nil },
		"without the requeue":            func(h *History) { h.Jobs[0].Requeues, h.Jobs[0].Preemptions = 0, 2 },
		"only saved its state":           func(h *History) { h.Uses[6].What = Signal },
		"j-1 ran twice":                  func(h *History) { h.Uses[4].Attempt = 1 },
		"had attempt 3":                  func(h *History) { h.Jobs[0].Preemptions = 0 },
		"a job that is not preemptible":  func(h *History) { h.Reads[0].Devices[0].Preemptible = false },
		"claimed devices were free":      func(h *History) { h.Reads[0].Devices[0].Job = "" },
		"j-2 waited while enough":        func(h *History) { h.Reads[0].Waiting[0].Claims, h.Reads[0].Devices[0].Claimable = false, true },
		"its devices were not kept":      func(h *History) { h.Jobs[1].KeptBy = "" },
		"not failed or not requested":    func(h *History) { h.Submits[1].Keep, h.Jobs[3].Inherits = false, "" },
		"under a lease of its own":       func(h *History) { h.Jobs[2].Lease = 6 },
		"after another job":              func(h *History) { h.Jobs = append(h.Jobs, Job{ID: "j-5", Lease: 5, Devices: h.Jobs[0].Devices}) },
		"j-4 has the time limit 2h0m0s,": func(h *History) { h.Jobs[3].Limit = 2 * time.Hour },
	} {
		h := withReturns()
		broken(h)
		if found := h.Check(); len(found) != 1 || !strings.Contains(found[0].Text, text) {
			t.Errorf("want one violation with %q: %+v", text, found)
		}
	}
}

func TestAHoldCanEndFromTheSubmitOfItsTakeover(t *testing.T) {
	for seen, violations := range map[time.Duration]int{1500 * ms: 1, 2500 * ms: 0} {
		h := withReturns()
		h.Submits[2].Call, h.Releases = 2*time.Second, []Release{{Job: "j-3", Call: 3 * time.Second}}
		h.Reads = append(h.Reads,
			Read{Call: time.Second, Return: time.Second + ms, Devices: []Device{{ID: "box:gpu0", Job: "j-3", Lease: 4}}},
			Read{Call: seen, Return: seen + ms, Devices: []Device{{ID: "box:gpu0"}}})
		if found := checkLeases(h); len(found) != violations {
			t.Errorf("without the hold at %v: %+v", seen, found)
		}
	}
}

func TestAJobCanClaimTheDeviceOfAServiceThatYields(t *testing.T) {
	h := withReturns()
	h.Reads[0].Devices[0].Preemptible, h.Reads[0].Devices[0].Yields = false, true
	if found := h.Check(); len(found) > 0 {
		t.Errorf("%+v", found)
	}
}
