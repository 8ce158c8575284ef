package raftnode

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	poll "rcd/internal/testing/await"
	"rcd/jepsen/bubble"
)

// TestKilledLeaderIsReplacedAtOnce: with the election timeout this would take 0.5 to 2 s.
// While a process ends, its port may accept a connection and reset it.
func TestKilledLeaderIsReplacedAtOnce(t *testing.T) {
	var ending atomic.Value // the address of the leader
	ending.Store("")
	resets := func(_ *Config, d *Deps) {
		dial, once := d.Dialer.DialContext, sync.Once{}
		d.Dialer.DialContext = func(ctx context.Context, network, addr string) (c net.Conn, err error) {
			if ending.Load() == addr {
				once.Do(func() { err = &net.OpError{Op: "dial", Err: syscall.ECONNRESET} })
			}
			if err == nil {
				c, err = dial(ctx, network, addr)
			}
			return c, err
		}
	}
	virtual(t, resets, three, func(t *testing.T, r *rig) {
		old := settledLeader(t, r)
		ending.Store(old.addr)
		replaceAtOnce(t, r, old)
	})
}

// On a busy host, a killed process can keep its port for a while after its connections have ended.
func TestLeaderWhosePortClosesLateIsReplacedAtOnce(t *testing.T) {
	var open atomic.Value // the address of the leader
	open.Store("")
	accepts := func(_ *Config, d *Deps) {
		dial := d.Dialer.DialContext
		d.Dialer.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if open.Load() == addr {
				near, far := net.Pipe()
				return near, far.Close()
			}
			return dial(ctx, network, addr)
		}
	}
	virtual(t, accepts, three, func(t *testing.T, r *rig) {
		old := settledLeader(t, r)
		open.Store(old.addr)
		time.AfterFunc(100*time.Millisecond, func() { open.Store("") })
		replaceAtOnce(t, r, old)
	})
}

// The last entry of a killed leader has reached only one follower, which is still writing it. The other one could not
// win an election.
func TestFollowerThatWritesTheLastEntryBecomesTheLeader(t *testing.T) {
	var writer atomic.Value // its ID
	writer.Store("")
	var writing chan struct{}
	slow := func(c *Config, d *Deps) {
		d.Disk = func(op func() error) error {
			if writer.CompareAndSwap(c.NodeID, "") {
				writing <- struct{}{}
				time.Sleep(30 * time.Millisecond)
			}
			return op()
		}
	}
	virtual(t, slow, three, func(t *testing.T, r *rig) {
		writing = make(chan struct{}, 1)
		old := settledLeader(t, r)
		followers := slices.DeleteFunc(slices.Clone(three), func(id string) bool { return id == old.id })
		network := r.net.(*bubble.Network)
		network.Limit(followers[0], 1000)
		writer.Store(followers[1])
		old.node.running().raft.Barrier(0)
		<-writing
		network.Limit(followers[0], 1<<30)
		if next := replaceAtOnce(t, r, old); next.id != followers[1] {
			t.Errorf("%s leads", next.id)
		}
	})
}

// If two followers write the last entry for longer than they wait for it, neither may see only its own log grow.
func TestVotersWaitForTheLastEntriesAtTheSameTime(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		leader := settledLeader(t, r) // its connections stay open, as during a write
		follower := r.hosts[three[(slices.Index(three, leader.id)+1)%len(three)]].node
		f := newForcer(follower, follower.running())
		for _, others := range []time.Duration{0, lastEntriesWait} {
			f.confirm = func(context.Context, string, string, uint64) (Sighting, error) {
				time.Sleep(others)
				return Sighting{Refused: true}, nil
			}
			began := time.Now()
			if _, ok := f.agreement(t.Context(), leader.id, 1); !ok || time.Since(began) != lastEntriesWait {
				t.Errorf("the others wait %v; agreement: %v, after %v", others, ok, time.Since(began))
			}
		}
	})
}

// settledLeader starts all hosts, and returns the leader when all have applied the command "before".
func settledLeader(t *testing.T, r *rig) *host {
	t.Helper()
	r.startAll()
	leader := r.leader()
	leader.propose(t, "before")
	for _, h := range r.hosts {
		poll.True(t, "the entry on "+h.id, func() bool { return h.state.count("before") == 1 })
	}
	return leader
}

// replaceAtOnce kills the leader, checks that a forced election replaces it, and returns the next one.
func replaceAtOnce(t *testing.T, r *rig, old *host) *host {
	t.Helper()
	start := time.Now()
	r.kill(old.id)
	next := r.leader(old.id)
	next.propose(t, "after")
	if took := time.Since(start); took > 150*time.Millisecond {
		t.Errorf("next accepted write after %v", took)
	}
	if !r.log.contains("starting an election") {
		t.Error("the election was not forced")
	}
	if next.state.count("before") != 1 {
		t.Error("an acknowledged command is lost")
	}
	return next
}

// TestCutLeaderIsNeverForcedOut: the connections of the leader end in the same way, but new ones
// time out instead of being refused. So the leader may be alive.
func TestCutLeaderIsNeverForcedOut(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		old := r.leader()
		old.propose(t, "before")
		r.net.Isolate(old.id)
		next := r.leader(old.id)
		next.propose(t, "after")
		if r.log.contains("starting an election") {
			t.Error("an election was forced")
		}
		poll.True(t, "the old leader to step down", func() bool { return !old.leads() })
		r.net.Heal(old.id)
		poll.True(t, "the old leader to follow", func() bool { return old.state.count("after") == 1 })
	})
}

// TestLeaderThatOneVoterCannotReachStays: one follower loses its connections and the port refuses
// new ones. The other follower still has its connections.
func TestLeaderThatOneVoterCannotReachStays(t *testing.T) {
	r := newRig(t, func(c *Config, _ *Deps) { c.Multiplier = 10 }, "c1", "c2", "c3") // a busy machine must not cause an election
	r.startAll()
	old := r.leader()
	old.propose(t, "before")
	// The port of the leader is closed, but its connections continue. Then the connection to one
	// follower ends.
	r.net.(*tcpFabric).ports[old.id].Close()
	var follower *host
	for _, h := range r.hosts {
		if h != old {
			follower = h
		}
	}
	asked := 0
	f := newForcer(follower.node, follower.node.running())
	f.confirm = func(context.Context, string, string, uint64) (Sighting, error) {
		asked++
		return Sighting{Refused: false}, nil
	}
	poll.True(t, "the follower to know its leader", func() bool { return f.mayForce(old.id, f.instance.raft.CurrentTerm()) })
	f.consider(t.Context(), old.id)
	if asked != 1 {
		t.Errorf("%d requests to the other voter", asked)
	}
	if r.log.contains("starting an election") || !old.leads() {
		t.Error("a leader that a majority can reach was deposed")
	}
	old.propose(t, "still")
}

func TestForcingHasItsLimits(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		leader := r.leader()
		leader.propose(t, "x")
		var f *forcer
		var follower *host
		for _, h := range r.hosts {
			if h != leader {
				follower = h
			}
		}
		in := follower.node.running()
		f = newForcer(follower.node, in)
		term := in.raft.CurrentTerm()
		allowed := func() bool { return f.mayForce(leader.id, term) }
		poll.True(t, "the follower to know its leader", allowed)

		if f.mayForce("c9", term) {
			t.Error("forced for a peer that does not lead")
		}
		if f.mayForce(leader.id, term-1) {
			t.Error("forced for a past term")
		}
		f.forcedTerm = term
		if allowed() {
			t.Error("forced twice in one term")
		}
		f.forcedTerm = 0
		f.forcedAt = []time.Time{time.Now(), time.Now(), time.Now()}
		if allowed() {
			t.Error("forced a fourth time within a minute")
		}
		f.forcedAt = []time.Time{time.Now(), time.Now(), time.Now().Add(-2 * forcedWindow)}
		if !allowed() {
			t.Error("a forced election of long ago still counts")
		}
		in.transport.recordVote(term + 1)
		if allowed() {
			t.Error("forced although there is a candidate of a later term")
		}
		time.Sleep(electionTime)
		if !allowed() {
			t.Error("a candidate that has failed still counts")
		}
		in = leader.node.running()
		if newForcer(leader.node, in).mayForce(leader.id, term) {
			t.Error("a leader forced itself out")
		}
	})
}
