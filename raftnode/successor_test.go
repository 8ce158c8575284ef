package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"rcd/jepsen/bubble"
)

// firstBreaksTies makes c1 a tie-breaker, which votes but avoids leading. By its ID, c1 would
// otherwise be the first choice as leader.
func firstBreaksTies(c *Config, _ *Deps) { c.TieBreaker = c.NodeID == "c1" }

// settled waits for leadership transfers to finish and for logs and status reports to reach every
// node, and then returns the leader.
func (r *rig) settled() *host {
	r.t.Helper()
	r.leader()
	time.Sleep(5 * time.Second)
	return r.leader()
}

func (r *rig) transferTo(id string) {
	r.t.Helper()
	from := r.leader()
	if err := from.node.TransferTo(r.t.Context(), id); err != nil {
		r.t.Fatal(err)
	}
	r.leader(from.id)
}

func TestATieBreakerIsTheLastChoiceAsASuccessor(t *testing.T) {
	for name, end := range map[string]func(r *rig, id string, slow *atomic.Bool){
		"killed":    func(r *rig, id string, _ *atomic.Bool) { r.kill(id) },
		"shut down": func(r *rig, id string, _ *atomic.Bool) { r.stop(id) },
		"shut down while the other one is slow": func(r *rig, id string, slow *atomic.Bool) {
			slow.Store(true)
			time.AfterFunc(successorTimeout/2, func() { slow.Store(false) })
			r.stop(id)
		},
		"silent": func(r *rig, id string, _ *atomic.Bool) { r.net.(*bubble.Network).Limit(id, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			var slow atomic.Bool
			virtual(t, func(c *Config, d *Deps) {
				firstBreaksTies(c, d)
				d.Disk = func(op func() error) error {
					if slow.Load() && !c.TieBreaker {
						time.Sleep(successorTimeout + 50*time.Millisecond)
					}
					return op()
				}
			}, three, func(t *testing.T, r *rig) {
				r.startAll()
				old := r.settled()
				end(r, old.id, &slow)
				if next := r.leader(old.id); old.id == "c1" || next.id == "c1" {
					t.Errorf("%s leads after %s, want c2 and c3", next.id, old.id)
				}
			})
		})
	}
}

func TestATieBreakerIsTheLastChoiceIfNoVoterConfirms(t *testing.T) {
	var slow atomic.Bool
	virtual(t, func(c *Config, d *Deps) {
		firstBreaksTies(c, d)
		d.Disk = func(op func() error) error {
			if slow.Load() && c.NodeID != "c2" {
				time.Sleep(slowSuccessorTimeout + 50*time.Millisecond)
			}
			return op()
		}
	}, three, func(t *testing.T, r *rig) {
		r.startAll()
		if r.settled().id != "c2" {
			r.transferTo("c2")
			r.settled()
		}
		slow.Store(true)
		time.AfterFunc(successorTimeout/2, func() { slow.Store(false) })
		r.stop("c2")
		if next := r.leader("c2"); next.id != "c3" {
			t.Errorf("%s became the leader, want c3", next.id)
		}
	})
}

func TestATieBreakerHandsOverOnceInFiveMinutes(t *testing.T) {
	virtual(t, firstBreaksTies, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.settled()
		r.transferTo("c1")
		if r.settled().id == "c1" {
			t.Fatal("c1 still leads; the forming of the cluster must begin no pause")
		}
		r.transferTo("c1")
		time.Sleep(handOverPause - 10*time.Second)
		if !r.hosts["c1"].leads() {
			t.Fatal("c1 has handed over twice in five minutes")
		}
		time.Sleep(10 * time.Second)
		if r.leader().id == "c1" {
			t.Error("c1 still leads after the pause")
		}
	})
}

func TestATieBreakerLeadsUntilARegularVoterIsAvailable(t *testing.T) {
	virtual(t, func(c *Config, _ *Deps) { c.TieBreaker = c.NodeID != "c3" }, three, func(t *testing.T, r *rig) {
		r.startAll()
		if id := r.settled().id; id != "c3" {
			t.Fatalf("%s leads, want c3", id)
		}
		r.stop("c3")
		first := r.leader()
		term := first.node.Stats().Term
		if now := r.settled().node.Stats().Term; now != term {
			t.Fatalf("term %d, want %d: no other voter may lead", now, term)
		}
		first.propose(t, "a change")
		other := r.hosts[map[string]string{"c1": "c2", "c2": "c1"}[first.id]]
		other.node.SetTieBreaker(false)
		if id := r.settled().id; id != other.id {
			t.Errorf("%s leads, want %s", id, other.id)
		}
	})
}

func TestAFailedHandOverIsRepeatedSoon(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		r.settled()
		r.transferTo("c2")
		r.settled()
		// Make the transfer to c3 fail: with its Raft transport closed, c3 still says that it is
		// ready to lead, but cannot be elected.
		_ = r.hosts["c3"].node.running().transport.NetworkTransport.Close()
		r.hosts["c1"].node.SetTieBreaker(true)
		r.hosts["c2"].node.SetTieBreaker(true)
		time.Sleep(handOverRetry)
		if !r.log.contains("retry_in") {
			t.Fatal("no hand-over has failed")
		}
		r.stop("c3")
		r.hosts["c1"].node.SetTieBreaker(false)
		time.Sleep(handOverRetry)
		if id := r.leader().id; id != "c1" {
			t.Errorf("%s leads, want c1", id)
		}
	})
}
