package raftnode

import (
	"slices"
	"time"
)

// SilentMembers returns the sorted IDs of the members that have not responded to this leader for its
// heartbeat timeout, and the time before which no further one can be silent. It returns none unless this
// node leads and a majority responds, because the fault may then be its own. The result is a hint for
// clients, and decides nothing.
func (n *Node) SilentMembers() (ids []string, next time.Duration) {
	timeout := time.Duration(leaderPace * float64(n.config.heartbeat()))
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
		due := epoch.Started.Add(timeout / 4) // a new leader contacts all members at once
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

// lastResponse returns when the last heartbeat of a term was sent to which a peer has responded.
func (t *transport) lastResponse(id string, term uint64) (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, ok := t.acks[id]
	return a.sentAt, ok && a.term == term
}
