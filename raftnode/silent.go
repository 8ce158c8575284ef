package raftnode

import (
	"slices"
	"time"
)

// SilentMembers returns the sorted IDs of the members that have not responded to this leader within
// 1.5 heartbeat timeouts. next is the shortest time until another member could time out. The list
// is empty unless this node is the leader and a quorum responds, because otherwise this node may be
// the one that is cut off. The result is only a hint for clients, and no decision depends on it.
func (n *Node) SilentMembers() (ids []string, next time.Duration) {
	timeout := n.config.heartbeat() * 3 / 2
	epoch, leads := n.Epoch()
	r := n.running()
	if !leads || r == nil {
		return nil, timeout
	}
	next = timeout
	for _, id := range n.memberIDs() {
		if id == n.config.NodeID {
			continue
		}
		// A member that has not responded in this term gets less time, because a new leader
		// contacts all members immediately.
		due := epoch.Started.Add(timeout / 4)
		if at, ok := r.transport.lastResponse(id, epoch.Term); ok {
			due = at.Add(timeout)
		}
		if left := time.Until(due); left > 0 {
			next = min(next, left)
		} else {
			ids = append(ids, id)
		}
	}
	others, voters := r.otherVoters()
	responding := slices.DeleteFunc(others, func(id string) bool { return slices.Contains(ids, id) })
	if 2*(len(responding)+1) <= voters {
		return nil, next
	}
	slices.Sort(ids)
	return ids, next
}

// lastResponse returns the send time of the latest heartbeat in term that a peer has acknowledged,
// and whether there is one.
func (t *transport) lastResponse(id string, term uint64) (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, ok := t.acks[id]
	return a.sentAt, ok && a.term == term
}
