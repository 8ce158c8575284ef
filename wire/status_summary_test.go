package wire

import (
	"testing"
)

func TestAReplayingControllerDoesNotCountAsASpare(t *testing.T) {
	replays := func(id string) Problem { return Problem{Code: ProblemReplaying, Controller: id} }
	for _, c := range []struct {
		voters   int
		problems []Problem
		want     string
	}{
		{3, nil, "3 of 3 controllers are reachable; the cluster tolerates 1 failure"},
		{3, []Problem{replays("c2")}, "3 of 3 controllers are reachable, but c2 is still replaying its log"},
		{3, []Problem{replays("c2"), replays("c3")}, "3 of 3 controllers are reachable, but c2, c3 are still replaying their logs"},
		{5, []Problem{replays("c2")}, "5 of 5 controllers are reachable; the cluster tolerates 1 failure"},
		{3, []Problem{replays("c4"), {Code: "controller_without_vote", Controller: "c4"}}, "3 of 3 controllers are reachable; the cluster tolerates 1 failure"},
	} {
		s := &Status{Health: Degraded, Problems: c.problems, Controllers: Quorum{Voters: c.voters, Reachable: c.voters, Needed: c.voters/2 + 1}}
		if got := s.QuorumLine(); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
