package api

import (
	"context"
	"fmt"
	"time"

	"rcd/wire"
)

// holdersWithin limits the search for the controllers that hold the feature level, which only
// improves a message.
const holdersWithin = 500 * time.Millisecond

// heldLevel returns why the feature level does not rise although it could, or "".
func (s *server) heldLevel(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, holdersWithin)
	defer cancel()
	return wire.HeldLevel(s.backend.RaftPeers(ctx))
}

// heldLevelProblem reminds operators that they hold the feature level.
func (v *view) heldLevelProblem(peers []wire.RaftPeer) []wire.Problem {
	held := wire.HeldLevel(peers)
	if held == "" {
		return nil
	}
	return []wire.Problem{{
		Code: wire.ProblemLevelHeld, Command: "rc version",
		Message: fmt.Sprintf("the cluster is held at feature level %d, so newer features are unavailable: %s", v.FeatureLevel(), held),
	}}
}
