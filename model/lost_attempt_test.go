package model

import "testing"

func TestAnAttemptCountsAsLostUntilAProgramHasRun(t *testing.T) {
	lost := Attempt{Number: 1, End: EndHostLost}
	for name, c := range map[string]struct {
		earlier []Attempt
		want    uint32
	}{
		"first attempt":         {nil, 0},
		"with its host":         {[]Attempt{lost}, 1},
		"with its supervisor":   {[]Attempt{lost, {Number: 2, End: EndSupervisorDied}}, 2},
		"before a failed start": {[]Attempt{lost, {Number: 2, End: EndStartFailed, ExitCode: new(int32(-1))}}, 1},
		"before an early stop":  {[]Attempt{lost, {Number: 2, End: EndPreempted}}, 1},
		"before a run":          {[]Attempt{lost, {Number: 2, End: EndRequeued, ExitCode: new(int32(0))}}, 0},
	} {
		if got := (&Job{Earlier: c.earlier}).LostAttempt(); got != c.want {
			t.Errorf("%s: attempt %d, want %d", name, got, c.want)
		}
	}
}
