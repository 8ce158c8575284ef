package api

import (
	"context"
	"fmt"
	"time"

	"rcd/wire"
)

// holdersWithin is the timeout for finding the controllers that keep the cluster from enabling
// newer features. It is short because the result only improves a message.
const holdersWithin = 500 * time.Millisecond

// heldLevel explains why the cluster is being kept at an older feature level (the number that
// determines which features are enabled), or returns "" if it is not.
func (s *server) heldLevel(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, holdersWithin)
	defer cancel()
	return wire.HeldLevel(s.backend.RaftPeers(ctx))
}

// heldLevelProblem reminds operators that they are keeping the cluster at an older feature level,
// which leaves newer features disabled.
func (v *view) heldLevelProblem(peers []wire.RaftPeer) []wire.Problem {
	held := wire.HeldLevel(peers)
	if held == "" {
		return nil
	}
	return []wire.Problem{stated(wire.Problem{Code: wire.ProblemLevelHeld, Command: "rc version"},
		fmt.Sprintf("the cluster is held at feature level %d", v.FeatureLevel()), ", so newer features are unavailable: "+held)}
}
