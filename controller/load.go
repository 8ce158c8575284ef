package controller

import (
	"context"
	"errors"
	"slices"

	"rcd/controller/api"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// A controller reports an overload if, in the last minute, it rejected most of one user's reads
	// and at least overloadRejections of them. Clients retry, so a few rejections among reads that
	// mostly succeed only cause a short delay.
	overloadRejections = 10
	// floodRejections is how many of one user's reads must be rejected in a minute to count as an
	// overload even if most succeed. An open dashboard stays below it: a page sends about four
	// concurrent requests, and backoff limits each to 40 rejections a minute.
	floodRejections = 300
	// overloadUsers is the most users that an overload report names. The report omits users with
	// less than 1/overloadShare of the top user's read time, because they suffer from the overload
	// rather than cause it. Users who reach floodRejections are exempt from that rule.
	overloadUsers = 3
	overloadShare = 2
)

// overload describes this controller's recent shortage of CPU time and the read requests that it
// rejected. It returns nil if the controller was not overloaded.
func (c *Controller) overload() *wire.Overload {
	rejected, users := c.reads.Overload()
	return overloadOf(c.starvation.isRecent(), rejected, users)
}

func overloadOf(starved bool, rejected int, users []api.UserReads) *wire.Overload {
	out := &wire.Overload{Starved: starved}
	if slices.ContainsFunc(users, floods) || slices.ContainsFunc(users, isMostlyRejected) {
		out.Rejected = rejected
		for _, u := range users {
			isCause := floods(u) || u.Used*overloadShare >= users[0].Used
			if isCause && len(out.Users) < overloadUsers {
				out.Users = append(out.Users, wire.RejectedUser{Name: u.User, Rejected: u.Rejected, ReadMS: u.Used.Milliseconds()})
			}
		}
	}
	if !out.Starved && out.Rejected == 0 {
		return nil
	}
	return out
}

func floods(u api.UserReads) bool { return u.Rejected >= floodRejections }

func isMostlyRejected(u api.UserReads) bool {
	return u.Rejected >= overloadRejections && 2*u.Rejected > u.Requests
}

// replay returns this controller's progress in reapplying its Raft log, or nil if it is not doing
// so. It also returns nil while the replay is waiting for an election, because the real problem is
// then the missing leader. A newly elected leader that may still lose its leadership before it
// commits anything does not count as a leader.
func (c *Controller) replay() *wire.Replay {
	r := c.node.Replay()
	hasLeader := c.node.Leader().ID != "" && c.node.Elections().Settled
	if !r.Active || (r.Waiting && !hasLeader) {
		return nil
	}
	return &wire.Replay{Applied: r.Applied, Target: r.Target}
}

// Replaying implements api.Backend. It returns the leader's ID and progress if the leader is
// known to be reapplying its Raft log, and otherwise this controller's. progress is nil if neither
// is.
func (c *Controller) Replaying() (id string, progress *wire.Replay) {
	if l := c.replayingLeader.Load(); l != nil && l.ID == c.node.Leader().ID {
		return l.ID, l.Replay
	}
	return c.config.NodeID, c.replay()
}

// checkLeaderReplay records whether the leader is still replaying its Raft log, so that errors for
// clients can name that cause without asking the leader. reportErr is the result of this follower's
// periodic report to the leader. A replaying leader rejects the report with ErrNotLeader, so the
// leader is asked for its progress only after that error.
func (c *Controller) checkLeaderReplay(ctx context.Context, leader string, reportErr error) {
	var replaying *wire.RaftPeer
	if errors.Is(reportErr, raftnode.ErrNotLeader) {
		ctx, cancel := context.WithTimeout(ctx, contactEvery)
		defer cancel()
		if p, err := c.peerClient.Peer(ctx, leader); err == nil && p.Replay != nil {
			replaying = &p
		}
	}
	c.replayingLeader.Store(replaying)
}
