package raftnode

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/bubble"
)

var progressRepeats = flag.Int("raftnode.repeats", 1, "how often to run each cell of the progress grid")

// conditions are the network and disks of a simulated cluster.
type conditions struct {
	controllers int
	roundTrip   time.Duration
	sync        time.Duration
	// minority applies the delays to only a minority of the controllers. If a fast leader is lost,
	// the next quorum must include a slow controller.
	minority bool
}

func (c conditions) String() string {
	scope := "all"
	if c.minority {
		scope = "some"
	}
	return fmt.Sprintf("%d/%s/R=%v/S=%v", c.controllers, scope, c.roundTrip, c.sync)
}

// bound is how long the next write may take after a lost leader, a full restart or a first start.
func (c conditions) bound() time.Duration { return 5*time.Second + 10*c.roundTrip + 60*c.sync }

// run runs a test on controllers that have not been started.
func (c conditions) run(t *testing.T, test func(*testing.T, *rig)) {
	ids := []string{"c1", "c2", "c3", "c4", "c5"}[:c.controllers]
	slow := map[string]bool{}
	for i, id := range ids {
		slow[id] = !c.minority || i > c.controllers/2
	}
	virtual(t, func(config *Config, deps *Deps) {
		if slow[config.NodeID] {
			deps.BeforeWrite = func() { time.Sleep(2 * c.sync) } // bbolt syncs twice per write
		}
	}, ids, func(t *testing.T, r *rig) {
		for _, id := range ids {
			if slow[id] {
				r.net.(*bubble.Network).SetRoundTrip(id, c.roundTrip)
			}
		}
		// An orderly shutdown would transfer leadership, and raft leaks a goroutine if the successor
		// stops while it commits.
		defer r.killAll()
		test(t, r)
	})
}

// killAll simulates a power failure of all controllers.
func (r *rig) killAll() {
	for _, p := range r.list {
		r.kill(p.ID)
	}
	time.Sleep(3 * time.Second) // until the leader has stepped down and failed its pending entries
	for _, p := range r.list {
		r.stop(p.ID)
	}
}

// wantWrite requires that a write succeeds within limit, and returns the leader that accepted it.
func (r *rig) wantWrite(event string, limit time.Duration) *host {
	r.t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(r.t.Context(), limit)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for _, h := range r.hosts {
			if h.node == nil || h.dead {
				continue
			}
			if _, _, err := h.node.Propose(ctx, []byte(event)); err == nil {
				r.t.Logf("%s: a write after %v of at most %v, in term %d", event, time.Since(began).Round(time.Millisecond), limit, h.node.Leader().Term)
				return h
			}
		}
	}
	r.t.Fatalf("no write within %v of %s", limit, event)
	return nil
}

// wantSteadyLeader requires that an idle cluster keeps its leader, and returns that leader.
func (r *rig) wantSteadyLeader() *host {
	r.t.Helper()
	time.Sleep(3 * time.Second) // lets a returning controller catch up
	leader := r.leader()
	before, _ := leader.node.Epoch()
	time.Sleep(5 * time.Second)
	if after, _ := leader.node.Epoch(); after.Term != before.Term {
		r.t.Fatalf("the idle leader %s lost its term %d", leader.id, before.Term)
	}
	return leader
}

func TestAWriteSucceedsInTimeWheneverAQuorumRuns(t *testing.T) {
	const ms = time.Millisecond
	for _, controllers := range []int{3, 5} {
		for _, minority := range []bool{false, true} {
			for _, roundTrip := range []time.Duration{0, 50 * ms, 150 * ms, 300 * ms} {
				for _, sync := range []time.Duration{0, 30 * ms, 70 * ms, 150 * ms, 250 * ms} {
					c := conditions{controllers, roundTrip, sync, minority}
					for range *progressRepeats {
						t.Run(c.String(), func(t *testing.T) { c.run(t, c.checkProgress) })
					}
				}
			}
		}
	}
}

func (c conditions) checkProgress(_ *testing.T, r *rig) {
	// Deps.BeforeWrite does not delay the writes that form a cluster, so they are deducted here.
	const formingSyncs = 16
	r.startAll()
	r.wantWrite("the first start", c.bound()-formingSyncs*c.sync)

	for _, loss := range []struct {
		event string
		cause func(id string)
	}{{"a killed leader", r.kill}, {"a silent leader", r.net.Isolate}} {
		lost := r.wantSteadyLeader()
		loss.cause(lost.id)
		lost.dead = true
		r.wantWrite(loss.event, c.bound())
		r.wantSteadyLeader()
		r.stop(lost.id)
		r.start(lost.id)
	}

	r.wantSteadyLeader()
	r.killAll()
	r.startAll()
	r.wantWrite("a full restart", c.bound())
}

// A nearby follower wins the election, and needs a slow, distant follower for its quorum. Without a
// spare connection, the distant follower acknowledges neither the winner's first heartbeat nor its
// first entry before the leader lease expires.
func TestAWinnerKeepsItsLeaseWithASlowAndDistantFollower(t *testing.T) {
	c := conditions{controllers: 5, roundTrip: 150 * time.Millisecond, sync: 250 * time.Millisecond, minority: true}
	for range 5 {
		c.run(t, func(t *testing.T, r *rig) {
			r.startAll()
			lost := r.wantSteadyLeader()
			r.kill(lost.id)
			r.wantWrite("a killed leader", c.bound())
			for line := range strings.Lines(r.log.text()) {
				if strings.Contains(line, "failed to contact quorum") && !strings.Contains(line, "node="+lost.id) {
					t.Errorf("a winner lost its lease: %s", line)
				}
			}
		})
	}
}
