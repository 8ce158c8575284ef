package history

import (
	"testing"
	"time"
)

func TestACounterGoesBackOnlyWithANote(t *testing.T) {
	first := []Counter{{"j-1", 1, Found, 0}, {"j-1", 1, Wrote, 2}, {"j-1", 1, Saved, 2}, {"j-1", 1, Wrote, 3}}
	for name, c := range map[string]struct {
		next  Counter
		noted []int
		want  string
	}{
		"continued":               {Counter{"j-1", 2, Found, 3}, nil, ""},
		"back":                    {Counter{"j-1", 2, Found, 2}, nil, "an earlier attempt had written 3"},
		"back with a note":        {Counter{"j-1", 2, Found, 2}, []int{2}, ""},
		"with an older note":      {Counter{"j-1", 2, Found, 2}, []int{1}, "without a note"},
		"behind its save":         {Counter{"j-1", 2, Found, 0}, []int{2}, "had saved 2"},
		"a step":                  {Counter{"j-2", 1, Found, 3}, nil, ""},
		"a step without the last": {Counter{"j-2", 1, Found, 2}, nil, "its source j-1 had written 3"},
		"a step with a note":      {Counter{"j-2", 1, Found, 2}, []int{1}, "without a fault"},
		"a step after a fault":    {Counter{"j-2", 1, Found, 2}, []int{1}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{
				Submits:  []Submit{{Mark: "m", IDs: []string{"j-2"}, From: "j-1"}},
				Jobs:     []Job{{ID: "j-1", Noted: c.noted}, {ID: "j-2", Noted: c.noted}},
				Counters: append(first, c.next),
			}
			if name == "a step after a fault" {
				h.Length, h.Faults = time.Minute, []Fault{{Target: "box", DiskFull: true, Start: time.Second, End: 2 * time.Second}}
			}
			wantViolation(t, checkResults(h), c.want)
		})
	}
}
