package raftnode

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"rcd/jepsen/bubble"
)

func TestExactlyOneOfTwoRivalsDeniesAPreVoteOncePerTerm(t *testing.T) {
	request := func(id string, term, lastTerm, lastIndex uint64) *raft.RequestPreVoteRequest {
		return &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id)}, Term: term, LastLogTerm: lastTerm, LastLogIndex: lastIndex}
	}
	after := func(ours *raft.RequestPreVoteRequest, peer []byte, window time.Duration) *rivals {
		r := newRivals(strings.Compare)
		r.open(string(peer), ours, window)
		return r
	}
	for name, c := range map[string]struct{ winner, loser *raft.RequestPreVoteRequest }{
		"equal logs":   {request("c1", 5, 4, 9), request("c2", 5, 4, 9)},
		"a longer log": {request("c2", 5, 4, 10), request("c1", 5, 4, 9)},
		"a later term": {request("c2", 5, 4, 8), request("c1", 5, 3, 9)},
	} {
		winner := after(c.winner, c.loser.ID, time.Hour)
		if !winner.deny(c.loser, false) || after(c.loser, c.winner.ID, time.Hour).deny(c.winner, false) {
			t.Errorf("%s: %s is not the only one that denies", name, c.winner.ID)
		}
		winner.open(string(c.loser.ID), c.winner, time.Hour)
		if winner.deny(c.loser, false) {
			t.Errorf("%s: denied again in the same term", name)
		}
		if after(c.winner, c.loser.ID, 0).deny(c.loser, false) {
			t.Errorf("%s: denied after the election", name)
		}
		running := after(c.loser, c.winner.ID, 0)
		if !running.deny(c.winner, true) || running.deny(c.winner, true) {
			t.Errorf("%s: a candidate did not deny a late request exactly once", name)
		}
	}
}

func TestANodeYieldsOncePerTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRivals(strings.Compare)
		r.recordGrant(5, time.Second)
		if got := []time.Duration{r.yieldTime(5), r.yieldTime(6)}; got[0] != time.Second || got[1] != 0 {
			t.Errorf("yields for %v in terms 5 and 6, want 1s and 0s", got)
		}
		time.Sleep(time.Second)
		r.recordGrant(5, time.Second)
		if got := r.yieldTime(5); got != 0 {
			t.Errorf("yields for another %v in the same term", got)
		}
	})
}

// After the leader is cut off, the follower with the smaller ID and the longer log times out first.
// The other follower still has a leader then, and rejects the pre-vote. The first follower must
// still win without waiting for a second timeout.
func TestOneElectionIsEnoughIfTheLaterCandidateHasTheShorterLog(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		for range 3 {
			time.Sleep(15 * time.Second) // lets the previous round's isolated leader catch up
			old := r.leader()
			r.mustWrite(old, "for both")
			time.Sleep(time.Millisecond)
			ahead, behind := r.others(old.id)[0], r.others(old.id)[1]
			r.net.(*bubble.Network).Cut(old.id, behind.id)
			r.mustWrite(old, "for one")
			r.net.Isolate(old.id)
			cut := time.Now()
			if next := r.leader(old.id); next != ahead || time.Since(cut) > 600*time.Millisecond {
				t.Errorf("%s leads after %v, want %s after one timeout", next.id, time.Since(cut), ahead.id)
			}
			r.net.Heal(old.id)
		}
	})
}
