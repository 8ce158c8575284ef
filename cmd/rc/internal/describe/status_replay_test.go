package describe

import (
	"testing"

	"rcd/wire"
)

func TestAReplayingControllerDoesNotCountAsASpare(t *testing.T) {
	replays := func(id string) wire.Problem { return wire.Problem{Code: wire.ProblemReplaying, Controller: id} }
	for _, c := range []struct {
		voters   int
		problems []wire.Problem
		want     string
	}{
		{3, nil, "3 of 3 controllers are reachable; the cluster tolerates 1 failure"},
		{3, []wire.Problem{replays("c2")}, "3 of 3 controllers are reachable, but c2 is still replaying its log"},
		{3, []wire.Problem{replays("c2"), replays("c3")}, "3 of 3 controllers are reachable, but c2, c3 are still replaying their logs"},
		{5, []wire.Problem{replays("c2")}, "5 of 5 controllers are reachable; the cluster tolerates 1 failure"},
		{3, []wire.Problem{replays("c4"), {Code: "controller_without_vote", Controller: "c4"}}, "3 of 3 controllers are reachable; the cluster tolerates 1 failure"},
	} {
		s := &wire.Status{Health: wire.Degraded, Problems: c.problems, Controllers: wire.Quorum{Voters: c.voters, Reachable: c.voters, Needed: c.voters/2 + 1}}
		if got := QuorumLine(s); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
