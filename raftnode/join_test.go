package raftnode

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/net/mux"
	poll "rcd/internal/testing/await"
)

// growing runs a test with c1, which forms a cluster of one. The other hosts join it through c1.
func growing(t *testing.T, test func(t *testing.T, r *rig)) {
	var cluster string
	virtual(t, func(c *Config, _ *Deps) {
		c.Join, c.BootstrapExpect = nil, 0
		if cluster != "" {
			c.JoinCluster = JoinCluster{cluster, []string{"c1:7001", "c2:7001"}}
		}
	}, []string{"c1", "c2", "c3", "c4", "c5"}, func(t *testing.T, r *rig) {
		r.start("c1")
		r.leader().propose(t, "first")
		cluster = r.hosts["c1"].node.identity.Self().ClusterID
		test(t, r)
	})
}

// joinAs starts a host, waits until the leader has added it, and gives it a vote.
func (r *rig) joinAs(id string) *host {
	r.t.Helper()
	h := r.start(id)
	poll.True(r.t, id+" to have the log", func() bool { return h.state.count("first") == 1 })
	r.promote(id)
	return h
}

func (r *rig) promote(id string) {
	r.t.Helper()
	if err := r.leader().node.Promote(r.t.Context(), id); err != nil {
		r.t.Fatalf("promote %s: %v", id, err)
	}
}

// awaitVote waits until others know of the promotion of a host. Before that, they would not elect it.
func (r *rig) awaitVote(id string, others ...string) {
	r.t.Helper()
	for _, other := range others {
		poll.True(r.t, other+" to know that "+id+" votes", func() bool { return r.hosts[other].isVoter(id) })
	}
}

func (r *rig) remove(id string) {
	r.t.Helper()
	if err := r.leader(id).node.Remove(r.t.Context(), id); err != nil {
		r.t.Fatalf("remove %s: %v", id, err)
	}
}

func (h *host) isVoter(id string) bool {
	for _, m := range h.node.Members() {
		if m.ID == id {
			return m.Voter
		}
	}
	return false
}

func TestClusterOfOneBecomesThreeAndSurvivesItsFirstController(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		c2 := r.start("c2")
		poll.True(t, "c2 to have the log", func() bool { return c2.state.count("first") == 1 })
		if c2.isVoter("c2") {
			t.Error("c2 has a vote before its promotion")
		}
		r.promote("c2")
		r.joinAs("c3")
		r.awaitVote("c3", "c2")
		r.kill("c1")
		h := r.leader("c1")
		h.propose(t, "second")
		if h.state.count("first") != 1 {
			t.Error("the state is lost")
		}
	})
}

// A follower redirects to the leader, and the addresses may contain hosts that are away.
func TestControllerJoinsThroughAFollower(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		r.joinAs("c2")
		r.joinAs("c3")
		r.awaitVote("c3", "c2")
		r.kill("c1")
		r.leader("c1")
		if r.hosts["c2"].leads() {
			if err := r.hosts["c2"].node.TransferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
			r.leader("c1", "c2")
		}
		c4 := r.start("c4")
		poll.True(t, "c4 to have the log", func() bool { return c4.state.count("first") == 1 })
	})
}

// The first controller is the only voter in the first configurations of the log. If it returns with
// a new data directory and gets only this part of the log, it must not elect itself.
func TestEmptiedControllerIsRefusedAndThenJoinsAsNew(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		r.joinAs("c2")
		r.joinAs("c3")
		r.wipe("c1")
		c1 := r.start("c1")
		poll.True(t, "c1 to report what to do", func() bool {
			return strings.Contains(c1.node.Status().Detail, "run: rc raft remove c1.")
		})
		h := r.leader("c1")
		if err := h.node.identity.Check(mux.Raft, c1.node.identity.Self()); err == nil {
			t.Error("the emptied controller is accepted under its old ID")
		}
		r.remove("c1")
		poll.True(t, "c1 to have the log", func() bool { return c1.state.count("first") == 1 })
		joinedAt := c1.node.identity.joinedAt()
		for i := uint64(1); i < joinedAt; i++ {
			var entry raft.Log
			if err := c1.node.LogReader().GetLog(i, &entry); err != nil {
				t.Fatal(err)
			}
			if entry.Type != raft.LogConfiguration {
				continue
			}
			for _, s := range raft.DecodeConfiguration(entry.Data).Servers {
				if s.ID == "c1" && s.Suffrage == raft.Voter {
					t.Errorf("c1 has a vote in entry %d, but joined at %d", i, joinedAt)
				}
			}
		}
		r.promote("c1")
		poll.True(t, "c1 to have a vote", func() bool { return c1.isVoter("c1") })
	})
}

// A removed controller halts with a message, also if it was away. It starts no election, and
// returns only with an empty directory.
func TestRemovedControllerHaltsAndCanJoinAgain(t *testing.T) {
	for _, away := range []bool{false, true} {
		growing(t, func(t *testing.T, r *rig) {
			r.joinAs("c2")
			r.joinAs("c3")
			if away {
				r.stop("c3")
			}
			term := r.leader("c3").node.Leader().Term
			r.remove("c3")
			if away {
				r.start("c3")
			}
			c3 := r.hosts["c3"]
			poll.True(t, "c3 to halt", func() bool {
				s := c3.node.Status()
				return s.State == Halted && strings.Contains(s.Detail, "c3 was removed from the cluster")
			})
			r.stop("c3")
			if _, err := LoadIdentity(c3.dir, "c3"); !errors.Is(err, ErrHalted) {
				t.Errorf("the data directory can still be used: %v", err)
			}
			if got := r.leader().node.Leader().Term; got != term {
				t.Errorf("the removed controller caused an election: term %d, then %d", term, got)
			}
			r.wipe("c3")
			r.joinAs("c3")
		})
	}
}

// A node that was away does not know the controllers that have joined since. It must accept their
// connections, because one of them leads.
func TestControllerThatWasAwayFollowsANewLeader(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		r.joinAs("c2")
		r.joinAs("c3")
		r.stop("c3")
		r.joinAs("c4")
		r.joinAs("c5")
		r.awaitVote("c5", "c2", "c4")
		r.kill("c1")
		h := r.leader("c1")
		if h.id == "c2" {
			if err := h.node.TransferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
			h = r.leader("c1", "c2")
		}
		h.propose(t, "second")
		c3 := r.start("c3")
		poll.True(t, "c3 to follow "+h.id, func() bool { return c3.state.count("second") == 1 })
	})
}

func TestJoinRequestsAreChecked(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		c1 := r.hosts["c1"].node
		cluster := c1.identity.Self().ClusterID
		for _, q := range []probeRequest{
			{ClusterID: "other", Address: "c2:7001"},
			{ClusterID: cluster, Address: "[::]:7001"},
			{ClusterID: cluster, Address: ":7001"},
			{ClusterID: cluster, Address: "c2"},
		} {
			if got, err := c1.admit(t.Context(), mux.Identity{NodeID: "c2", Incarnation: "i"}, q); err == nil {
				t.Errorf("%+v: %+v", q, got)
			}
		}
		time.Sleep(time.Second)
		if n := len(c1.Members()); n != 1 {
			t.Errorf("%d members", n)
		}
	})
}
