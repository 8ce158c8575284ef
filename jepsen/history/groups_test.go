package history

import (
	"strings"
	"testing"
)

// withGroup returns a history that breaks no law. The member kim is at the limit, and has claimed the device of
// a guest. The last devices are free: kim may have no more common ones, and lee none of the group.
func withGroup() *History {
	return &History{
		Group: Group{Members: []string{"kim"}, Hosts: []string{"lab"}}, Limits: map[string]int{"kim": 1, "lee": 1},
		Submits: []Submit{{Mark: "a", IDs: []string{"j-1"}}, {Mark: "b", IDs: []string{"j-2"}, Preemptible: true}, {Mark: "c", Kind: Forbidden, Return: ms}},
		Jobs:    []Job{{ID: "j-1", User: "kim", Devices: []string{"lab:gpu0"}}, {ID: "j-2", User: "ann", Devices: []string{"lab:gpu1"}}},
		Reads: []Read{{
			Devices: []Device{
				{ID: "lab:gpu0", Job: "j-1", User: "kim"}, {ID: "lab:gpu1", Job: "j-2", User: "ann", Preemptible: true, Claimed: "j-4"},
				{ID: "box:gpu0", Job: "j-3", User: "kim"}, {ID: "box:gpu1", Usable: true},
			},
			Waiting: []Waiting{{Job: "j-4", User: "kim", Claims: true}, {Job: "j-5", User: "kim"}},
		}, {
			Devices: []Device{{ID: "lab:gpu0", Usable: true}},
			Waiting: []Waiting{{Job: "j-6", User: "lee"}},
		}},
	}
}

func TestGroupsAndHardLimitsAreChecked(t *testing.T) {
	check := func(h *History) []Violation {
		return append(append(checkGroup(h), checkLimits(h)...), checkQueue(h)...)
	}
	if found := check(withGroup()); len(found) > 0 {
		t.Fatalf("%+v", found)
	}
	for _, c := range withGroup().groupCounts() {
		if c.N != 1 {
			t.Errorf("%d %s, want 1", c.N, c.What)
		}
	}
	for want, broken := range map[string]func(*History){
		"j-2 of ann ran on lab:gpu1":                          func(h *History) { h.Submits[1].Preemptible = false },
		"j-7 of lee was accepted":                             func(h *History) { h.Jobs = append(h.Jobs, Job{ID: "j-7", Mark: "c", User: "lee"}) },
		"lee had, claimed or reserved lab:gpu0":               func(h *History) { h.Reads[0].Devices[0].User = "lee" },
		"lee had, claimed or reserved lab:gpu1":               func(h *History) { h.Reads[0].Waiting[0].User = "lee" },
		"kim had box:gpu0, box:gpu1":                          func(h *History) { h.Reads[0].Devices[3] = Device{ID: "box:gpu1", Job: "j-8", User: "kim"} },
		"kim had far:gpu1, box:gpu0":                          func(h *History) { h.Reads[0].Devices[1].ID = "far:gpu1" },
		"j-5 waited":                                          func(h *History) { h.Limits["kim"] = 2 },
		"j-5 waited while enough devices were free: lab:gpu2": func(h *History) { h.Reads[0].Devices[3].ID = "lab:gpu2" },
		"j-6 waited":                                          func(h *History) { h.Reads[1].Waiting[0].Preemptible = true },
	} {
		h := withGroup()
		broken(h)
		if found := check(h); len(found) != 1 || !strings.Contains(found[0].Text, want) {
			t.Errorf("want one violation with %q: %+v", want, found)
		}
	}
}

func TestTheClaimOfAPreemptibleJobCountsForNoLimit(t *testing.T) {
	h := withGroup()
	h.Reads[0].Devices[3].Claimed, h.Reads[0].Waiting[0].Preemptible = "j-4", true
	if found := checkLimits(h); len(found) > 0 {
		t.Errorf("%+v", found)
	}
}
