package raftnode

import (
	"cmp"
	"fmt"

	"rcd/internal/net/mux"
	"rcd/internal/version"
)

// peerProtocol is the version of the messages between controllers.
const peerProtocol = 1

// tooOld reports whether a report is from a controller that is older than version.Previous. The build
// cannot show that, because scripts/release accepts any version.
func (r report) tooOld() bool { return r.Protocol < peerProtocol }

// checkVersion returns an error if the last report from a peer's data directory shows that it is too
// old. Stored reports count, so a controller that was upgraded too far exchanges nothing with the
// others. A peer without a report passes.
func (id *Identity) checkVersion(peer mux.Identity) error {
	reports := id.reports.Load()
	if reports == nil {
		return nil
	}
	reports.mu.Lock()
	last, known := reports.byID[peer.NodeID]
	reports.mu.Unlock()
	if !known || last.Incarnation != peer.Incarnation || !last.tooOld() {
		return nil
	}
	return fmt.Errorf("controller %s has version %s, which is too old for %s (version %s); %s",
		peer.NodeID, cmp.Or(last.Build, "unknown"), id.Self().NodeID, reports.own().Build, version.UpgradeStep)
}

// dropOldMembers closes the Raft connections that this node opened before a member's report showed that it
// is too old. It logs each such member that is not in logged yet, and returns all of them.
func (n *Node) dropOldMembers(logged map[string]bool) map[string]bool {
	old := map[string]bool{}
	for id, incarnation := range n.identity.members() {
		err := n.identity.checkVersion(mux.Identity{NodeID: id, Incarnation: incarnation})
		if err == nil {
			continue
		}
		old[id] = true
		if !logged[id] {
			n.logger.Error("a controller is refused until it reports a newer version", "controller", id, "err", err)
		}
	}
	n.running().transport.streams.closeIf(func(c *raftConn) bool { return old[c.to] })
	return old
}
