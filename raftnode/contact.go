package raftnode

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
)

// leaderPace multiplies the heartbeat timeout of a leader. Raft sends heartbeats at intervals of 10 to 20 % of this
// timeout, and followers need only three or four in theirs. After a failure, the interval is up to 50 %, which must be
// shorter than the timeout of a follower: otherwise one that has restarted begins an election.
const leaderPace = 1.5

// signalled is called when raft has gained or lost leadership.
func (r *instance) signalled(leads bool) {
	timeout := r.config.heartbeat()
	if leads {
		timeout = time.Duration(leaderPace * float64(timeout))
	} else {
		r.transport.appended.wake()
	}
	r.setHeartbeatTimeout(timeout)
}

func (r *instance) setHeartbeatTimeout(d time.Duration) {
	config := r.raft.ReloadableConfig()
	config.HeartbeatTimeout, config.ElectionTimeout = d, d
	if err := r.raft.ReloadConfig(config); err != nil {
		r.logger.Error("failed to change the heartbeat timeout", "err", err)
	}
}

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
			// A shorter timeout makes raft check at once.
			r.setHeartbeatTimeout(timeout + time.Millisecond)
			r.setHeartbeatTimeout(timeout)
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
