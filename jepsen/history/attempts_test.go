package history

import "testing"

func TestEarlierAttemptsMustNotLoseOutputOrDecideTheResult(t *testing.T) {
	for name, c := range map[string]struct {
		h   History
		law int // 0: none is broken
	}{
		"whole":          {History{Attempts: []Output{{Want: 4, Ranges: [][2]int{{1, 4}}, Complete: true}}}, 0},
		"no output":      {History{Attempts: []Output{{Want: 4, Complete: true}}}, 8},
		"reported gap":   {History{Attempts: []Output{{Want: 4, Ranges: [][2]int{{3, 4}}, Gaps: 1, Complete: true}}}, 8},
		"own exit code":  {History{Restored: []Restored{{Job: Job{State: "succeeded", Exit: new(0)}, Output: Output{Complete: true}}}}, 0},
		"skipped output": {History{Restored: []Restored{{Job: Job{State: "succeeded", Exit: new(0)}, Output: Output{Complete: true, Want: 2, Ranges: [][2]int{{2, 2}}}}}}, 8},
		"earlier one":    {History{Restored: []Restored{{Job: Job{State: "killed", Code: "preempted", Exit: new(143)}, Output: Output{Complete: true}}}}, 9},
	} {
		found := append(checkAttempts(&c.h), checkRestored(&c.h)...)
		wrongLaw := len(found) > 0 && found[0].Law != c.law
		if (len(found) == 0) != (c.law == 0) || wrongLaw {
			t.Errorf("%s: %+v, want law %d", name, found, c.law)
		}
	}
}
