package raftnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	poll "rcd/internal/testing/await"
	"rcd/internal/testing/seed"
	"rcd/jepsen/bubble"
)

func TestCutLeaderIsReplacedAndReportsOutcomes(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		old := r.leader()
		r.mustWrite(old, "before")
		r.net.Isolate(old.id)
		cut := time.Now()
		var outcomes ledger
		var wait sync.WaitGroup
		for i := range 20 { // in flight and queued while it still believes that it leads
			wait.Add(1)
			go func() {
				defer wait.Done()
				text := fmt.Sprint("stale ", i)
				_, err := old.write(text, time.Minute)
				outcomes.record(text, err)
			}()
			time.Sleep(time.Millisecond)
		}
		wait.Wait()
		if len(outcomes.accepted) != 0 || len(outcomes.unknown) == 0 || len(outcomes.rejected) == 0 {
			t.Errorf("accepted %d, unknown %d, refused %d", len(outcomes.accepted), len(outcomes.unknown), len(outcomes.rejected))
		}
		if took := time.Since(cut); took > time.Second {
			t.Errorf("the cut leader returned after %v", took)
		}
		if _, err := old.write("late", time.Second); !errors.Is(err, ErrNotLeader) {
			t.Errorf("the deposed leader returned %v", err)
		}
		next := r.leader(old.id)
		took := time.Since(cut)
		t.Logf("%s leads %v after %s was cut", next.id, took, old.id)
		if took < 250*time.Millisecond || took > 5*time.Second {
			t.Errorf("a new leader after %v; a cut link must use the election timeout", took)
		}
		r.mustWrite(next, "after")
		r.net.Heal(old.id)
		last := r.mustWrite(next, "healed")
		for _, n := range r.hosts {
			poll.True(t, n.id+" to catch up", func() bool { return n.state.Index() >= last })
			outcomes.check(t, n)
			if n.state.count("before") != 1 || n.state.count("after") != 1 {
				t.Errorf("%s: %v", n.id, n.state.Count)
			}
		}
	})
}

// TestSilentLeaderIsReplacedAfterOneTimeout: both followers notice it as soon as the heartbeat timeout of 400 ms has
// passed.
func TestSilentLeaderIsReplacedAfterOneTimeout(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		var all []time.Duration
		rng := seed.Rand(t, 2)
		for range 20 {
			old := r.leader()
			time.Sleep(5*time.Second + time.Duration(rng.Int64N(int64(time.Second))))
			if now := r.leader(); now != old {
				t.Fatalf("%s replaced %s without a fault", now.id, old.id)
			}
			r.net.Isolate(old.id)
			cut := time.Now()
			r.leader(old.id)
			all = append(all, time.Since(cut))
			r.net.Heal(old.id)
		}
		slices.Sort(all)
		t.Log(all)
		if median := all[len(all)/2]; median > 450*time.Millisecond {
			t.Errorf("median %v", median)
		}
	})
}

func TestLeadershipRegainedAtOnceStartsNewEpoch(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		leader := r.leader()
		var outcomes ledger
		var wait sync.WaitGroup
		stop := make(chan struct{})
		for w := range 4 {
			wait.Add(1)
			go func() {
				defer wait.Done()
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					text := fmt.Sprintf("%d/%d", w, i)
					_, err := leader.write(text, time.Second)
					outcomes.record(text, err)
					time.Sleep(9700 * time.Microsecond)
				}
			}()
		}
		const rounds = 50
		first, _ := leader.node.Epoch()
		for range rounds {
			if err := leader.node.Campaign(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(200 * time.Millisecond)
		}
		close(stop)
		wait.Wait()
		if leader = r.leader(); len(outcomes.accepted) < rounds || len(outcomes.accepted) < len(outcomes.rejected) {
			t.Errorf("too little load: accepted %d, unknown %d, refused %d", len(outcomes.accepted), len(outcomes.unknown), len(outcomes.rejected))
		}
		t.Logf("accepted %d, unknown %d, refused %d, stale in the log %d", len(outcomes.accepted), len(outcomes.unknown), len(outcomes.rejected), leader.state.Stale)
		last := r.mustWrite(leader, "last")
		if e, _ := leader.node.Epoch(); e.Term < first.Term+rounds {
			t.Errorf("term %d after %d elections from %d", e.Term, rounds, first.Term)
		}
		for _, n := range r.hosts {
			poll.True(t, n.id+" to catch up", func() bool { return n.state.Index() >= last })
			outcomes.check(t, n)
		}
		r.reins.mu.Lock()
		defer r.reins.mu.Unlock()
		for i := 1; i < len(r.reins.terms); i++ {
			if r.reins.terms[i] <= r.reins.terms[i-1] {
				t.Fatalf("epochs started in the order %v", r.reins.terms)
			}
		}
	})
}

func TestClusterRestartKeepsAllEntries(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		for round := range 3 {
			leader := r.leader()
			for i := range 100 {
				r.mustWrite(leader, fmt.Sprintf("%d/%d", round, i))
			}
			if round == 1 {
				if err := leader.node.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			r.stopAll()
			time.Sleep(time.Hour)
			r.startAll()
			leader = r.leader()
			for r := range round + 1 {
				for i := range 100 {
					if text := fmt.Sprintf("%d/%d", r, i); leader.state.count(text) != 1 {
						t.Fatalf("after restart %d: %q was applied %d times", round, text, leader.state.count(text))
					}
				}
			}
		}
	})
}

func TestReadsOnEveryNodeSeeAcknowledgedWrites(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		leader := r.leader()
		for id, n := range r.hosts { // a write needs only a majority, so one node may not know the leader yet
			poll.True(t, id+" to know the leader", func() bool {
				_, err := n.node.Read(t.Context(), Linearizable)
				return err == nil
			})
		}
		for i := range 50 {
			text := fmt.Sprint(i)
			index := r.mustWrite(leader, text)
			for id, n := range r.hosts {
				got, err := n.node.Read(t.Context(), Linearizable)
				if err != nil || got.Index < index || n.state.count(text) != 1 {
					t.Fatalf("%s reads %+v, %v, %q applied %d times; it was written at %d", id, got, err, text, n.state.count(text), index)
				}
			}
		}
		follower := r.others(leader.id)[0]
		r.net.Isolate(follower.id)
		time.Sleep(30 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if got, err := follower.node.Read(ctx, Linearizable); !errors.Is(err, ErrNoLeader) {
			t.Errorf("an isolated node reads %+v, %v", got, err)
		}
		got, err := follower.node.Read(ctx, Stale)
		if err != nil || got.Index == 0 || got.Age < 29*time.Second {
			t.Errorf("a stale read is %+v, %v", got, err)
		}
	})
}

func TestCutLeaderRejectsLinearizableRead(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		old := r.leader()
		r.mustWrite(old, "before")
		r.net.Isolate(old.id)
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		got, err := old.node.Read(ctx, Linearizable)
		if !errors.Is(err, ErrNoLeader) || time.Since(start) > time.Second {
			t.Errorf("after %v: %+v, %v", time.Since(start), got, err)
		}
	})
}

func TestReturningFollowerKeepsLeader(t *testing.T) {
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		leader := r.leader()
		epoch, _ := leader.node.Epoch()
		follower := r.others(leader.id)[0]
		r.net.Isolate(follower.id)
		time.Sleep(time.Minute)
		r.mustWrite(leader, "x")
		r.net.Heal(follower.id)
		poll.True(t, "the follower to catch up", func() bool { return follower.state.count("x") == 1 })
		time.Sleep(time.Minute)
		if now, ok := leader.node.Epoch(); !ok || now.Term != epoch.Term {
			t.Errorf("epoch %+v has become %+v", epoch, now)
		}
	})
}

func TestKilledLeaderIsReplacedInMilliseconds(t *testing.T) {
	for _, size := range []int{3, 5} {
		formed(t, size, nil, func(t *testing.T, r *rig) {
			old := r.leader()
			r.mustWrite(old, "before")
			time.Sleep(time.Second)
			r.kill(old.id)
			start := time.Now()
			next := r.leader(old.id)
			r.mustWrite(next, "after")
			took := time.Since(start)
			t.Logf("%d controllers: next accepted write after %v", size, took)
			if took > 100*time.Millisecond {
				t.Errorf("next accepted write after %v", took)
			}
			r.stop(old.id)
			r.start(old.id)
			poll.True(t, "return of the killed controller", func() bool { return r.hosts[old.id].state.count("after") == 1 })
			if _, err := next.write("still", time.Second); err != nil {
				t.Errorf("the new leader lost its leadership: %v", err)
			}
		})
	}
}

// The log that the follower needs has been compacted.
func TestFollowerFarBehindGetsSnapshot(t *testing.T) {
	shortLog := func(c *Config, _ *Deps) { c.TrailingLogs = 64 }
	formed(t, 3, shortLog, func(t *testing.T, r *rig) {
		leader := r.leader()
		follower := r.others(leader.id)[0]
		r.stop(follower.id)
		for i := range 200 { // past the trailing log
			r.mustWrite(leader, fmt.Sprintf("%03d%1000d", i, 0))
		}
		if err := leader.node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s := leader.node.Stats(); s.FirstIndex < 10 {
			t.Fatalf("the log still starts at %d", s.FirstIndex)
		}
		r.start(follower.id)
		last := r.mustWrite(leader, "last")
		poll.True(t, "the follower to catch up", func() bool { return follower.state.Index() >= last })
		if n := len(follower.state.Count); n != len(leader.state.Count) {
			t.Errorf("the follower has %d commands, the leader %d", n, len(leader.state.Count))
		}
	})
}

// TestRandomFaultsLoseAndRepeatNothing cuts, kills and deposes nodes at random while writers follow
// the leader. RC_SEED repeats a run and RC_ROUNDS sets its length.
func TestRandomFaultsLoseAndRepeatNothing(t *testing.T) {
	rounds := 8
	if n, err := strconv.Atoi(os.Getenv("RC_ROUNDS")); err == nil {
		rounds = n
	}
	t.Logf("RC_ROUNDS=%d (Raft also uses random numbers of its own)", rounds)
	formed(t, 3, nil, func(t *testing.T, r *rig) {
		random := seed.Rand(t, 1)
		var outcomes ledger
		var wait sync.WaitGroup
		stop := make(chan struct{})
		nodes := make([]*Node, 0, len(r.list)) // the faults include no restarts
		states := make([]*host, 0, len(r.list))
		for _, p := range r.list {
			nodes, states = append(nodes, r.hosts[p.ID].node), append(states, r.hosts[p.ID])
		}
		for w := range 6 {
			wait.Add(1)
			go func() {
				defer wait.Done()
				at := w % len(nodes)
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					text := fmt.Sprintf("%d/%d", w, i)
					ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
					_, _, err := nodes[at].Propose(ctx, []byte(text))
					cancel()
					outcomes.record(text, err)
					if err != nil {
						at = (at + 1) % len(nodes)
					}
					time.Sleep(50 * time.Millisecond)
				}
			}()
		}
		for range rounds {
			victim := r.list[random.IntN(len(r.list))].ID
			switch random.IntN(5) {
			case 0:
				r.net.Isolate(victim)
			case 1:
				r.net.(*bubble.Network).Cut(victim, r.others(victim)[random.IntN(2)].id)
			case 2:
				r.net.Isolate(r.leader().id)
			case 3:
				r.leader().node.TransferLeadership(t.Context())
			case 4:
				r.hosts[victim].node.Campaign(t.Context())
			}
			time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
			for id := range r.hosts {
				r.net.Heal(id)
			}
			time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		close(stop)
		wait.Wait()
		last := r.mustWrite(r.leader(), "last")
		t.Logf("accepted %d, unknown %d, refused %d", len(outcomes.accepted), len(outcomes.unknown), len(outcomes.rejected))
		if len(outcomes.accepted) < 50*rounds {
			t.Errorf("too little load: accepted %d", len(outcomes.accepted))
		}
		for _, n := range states {
			poll.True(t, n.id+" to catch up", func() bool { return n.state.Index() >= last })
			outcomes.check(t, n)
		}
	})
}

// formed runs a scenario in a bubble on n hosts that have a leader. Their duties end slowly, and those
// of two epochs must never overlap.
func formed(t *testing.T, n int, change func(*Config, *Deps), scenario func(*testing.T, *rig)) {
	t.Helper()
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprintf("c%d", i+1))
	}
	virtual(t, change, ids, func(t *testing.T, r *rig) {
		r.reins = newReins(50 * time.Millisecond)
		r.startAll()
		r.leader()
		scenario(t, r)
		r.reins.mu.Lock()
		defer r.reins.mu.Unlock()
		if r.reins.overlap {
			t.Error("the duties of two epochs overlapped on one node")
		}
	})
}

func (r *rig) others(id string) (out []*host) {
	for _, p := range r.list {
		if p.ID != id {
			out = append(out, r.hosts[p.ID])
		}
	}
	return out
}

func (n *host) write(text string, timeout time.Duration) (uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, index, err := n.node.Propose(ctx, []byte(text))
	return index, err
}

func (r *rig) mustWrite(n *host, text string) uint64 {
	r.t.Helper()
	index, err := n.write(text, 5*time.Second)
	if err != nil {
		r.t.Fatalf("write %q on %s: %v", text, n.id, err)
	}
	return index
}

// ledger records the outcomes that writers received for their commands.
type ledger struct {
	mu                          sync.Mutex
	accepted, rejected, unknown []string
}

func (l *ledger) record(text string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.accepted = append(l.accepted, text)
	case errors.Is(err, ErrOutcomeUnknown):
		l.unknown = append(l.unknown, text)
	case errors.Is(err, ErrNotLeader), errors.Is(err, ErrOverloaded):
		l.rejected = append(l.rejected, text)
	default:
		panic(err)
	}
}

// check compares a state with the outcomes: accepted commands were applied once, rejected ones
// never, unknown ones at most once.
func (l *ledger) check(t *testing.T, n *host) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, text := range l.accepted {
		if got := n.state.count(text); got != 1 {
			t.Errorf("%s: accepted command %q was applied %d times", n.id, text, got)
		}
	}
	for _, text := range l.rejected {
		if got := n.state.count(text); got != 0 {
			t.Errorf("%s: rejected command %q was applied %d times", n.id, text, got)
		}
	}
	for _, text := range l.unknown {
		if got := n.state.count(text); got > 1 {
			t.Errorf("%s: command %q with unknown outcome was applied %d times", n.id, text, got)
		}
	}
}
