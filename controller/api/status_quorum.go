package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"rcd/internal/text/steps"
	"rcd/wire"
)

// diagnosticPaths are the routes that people use to find the cause of an outage. Each page of
// the dashboard begins with whoami.
var diagnosticPaths = []string{"/v1/whoami", "/v1/status", "/v1/raft/status", "/v1/raft/peers"}

// cannotVerify returns the error for a request whose token cannot be verified because there is no
// leader. After a power outage, this can happen to every token, so that nobody can run rc status.
// On the routes in diagnosticPaths, the error therefore lists the missing controllers.
func (s *server) cannotVerify(r *http.Request) error {
	err := cmp.Or(s.ifHalted(), s.noLeader(r.Context()))
	if !errors.Is(err, errNoLeader) || !slices.Contains(diagnosticPaths, r.URL.Path) {
		return err
	}
	// Concurrent requests share one query of the other controllers, so that unauthenticated callers
	// cannot flood them.
	_, err, _ = s.peerProbes.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), peersWithin)
		defer cancel()
		return nil, s.missingQuorum(s.backend.RaftPeers(ctx), "verify your token")
	})
	return err
}

// missingQuorum returns a no_leader error for an action that requires a leader. Unauthenticated
// callers see the message, so it reveals only which controllers are missing or have slow disks.
func (s *server) missingQuorum(peers []wire.RaftPeer, action string) error {
	var missing []string
	for _, p := range peers {
		if p.Voter && !p.Reachable && !p.Slow {
			missing = append(missing, p.ID)
		}
	}
	if len(missing) == 0 || wire.QuorumOf(peers, "").Kept() || slices.ContainsFunc(peers, isElecting) {
		if stalled, why := stalledElections(peers); stalled != "" && !waitsForReplay(peers) {
			return refuse(wire.CodeNoLeader, "%s cannot %s, because %s", s.NodeID, action, stalled+why).with(steps.ShowPeers)
		}
		return errNoLeader
	}
	if old, found := findPeer(peers, func(p wire.RaftPeer) bool { return p.Voter && p.TooOld }); found {
		return refuse(wire.CodeNoLeader, "%s is waiting for a quorum to %s, and refuses controllers that are too old: %s", s.NodeID, action, tooOldText(old)).
			with(steps.ShowPeers)
	}
	return refuse(wire.CodeNoLeader, "%s is waiting for a quorum to %s; start or reconnect the missing controllers: %s",
		s.NodeID, action, strings.Join(missing, ", ")).with(steps.ShowPeers)
}
