package raftnode

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
)

// contactGrace is how long a follower processes the heartbeats that have arrived, before it considers a leader silent:
// the follower itself may have been suspended.
const contactGrace = 10 * time.Millisecond

// contactPause is the pause between the followers that notice a silent leader.
const contactPause = 50 * time.Millisecond

// watchContact makes a follower notice a silent leader as soon as the heartbeat timeout has passed. Raft itself checks
// at random intervals of one to two timeouts, and a follower grants no pre-vote before its own check. So the election
// would begin after both have checked. The followers check one after the other, because two candidates at the same time
// could share the votes; see also rivals.
func (r *instance) watchContact(ctx context.Context) {
	timeout := r.config.heartbeat()
	last := time.Now() // a node that has just started waits for a leader, too
	for silent := false; ; {
		if at := r.raft.LastContact(); at.After(last) {
			last, silent = at, false
		}
		pause := timeout - time.Since(last)
		switch {
		case r.raft.State() != raft.Follower:
			last, silent, pause = time.Now(), false, clock.UntilTick(watchInterval)
		case pause <= 0 && !silent:
			silent, pause = true, contactGrace+time.Duration(r.rank())*contactPause
		case pause <= 0:
			r.checkContactNow()
			last, silent, pause = time.Now(), false, timeout
		}
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// rank returns the number of other voters that precede this one as candidates, without the leader.
func (r *instance) rank() (n int) {
	_, leader := r.raft.LeaderWithID()
	others, _ := r.otherVoters()
	for _, id := range others {
		if id != string(leader) && r.transport.rivals.order(id, r.config.NodeID) < 0 {
			n++
		}
	}
	return n
}
