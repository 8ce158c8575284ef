package raftnode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
	"rcd/jepsen/bubble"
)

// applyDelays slows down the state machines of a test cluster, and records the cause and duration
// of the failover that each new leader reports.
type applyDelays struct {
	mu        sync.Mutex // guards the next fields
	byNode    map[string]time.Duration
	failovers []command.Failover
}

func (a *applyDelays) set(id string, perEntry time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.byNode[id] = perEntry
}

func (a *applyDelays) of(id string) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byNode[id]
}

// epochs returns and clears the recorded failovers. One is recorded each time a new leader tries to
// begin its epoch (the period in which it serves requests).
func (a *applyDelays) epochs() []command.Failover {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := a.failovers
	a.failovers = nil
	return all
}

// withApplyDelays runs a test on three nodes whose state machines can be slowed down. c3 starts as
// the leader. If c3 fails, c1 wins the election against c2, because it has the lower ID.
func withApplyDelays(t *testing.T, test func(*testing.T, *rig, *applyDelays)) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		delays := &applyDelays{byNode: map[string]time.Duration{}}
		r.config = func(c *Config, d *Deps) {
			id, encode := c.NodeID, d.EpochBegin
			d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(delays.of(id)) }
			d.EpochBegin = func(term uint64, at time.Time) []byte {
				why := r.hosts[id].node.Failover()
				delays.mu.Lock()
				defer delays.mu.Unlock()
				delays.failovers = append(delays.failovers, why)
				return encode(term, at)
			}
		}
		r.startAll()
		if r.settled().id != "c3" {
			r.transferTo("c3")
		}
		delays.epochs()
		test(t, r, delays)
	})
}

// fill appends no-op entries in batches, and waits until the leader has applied them.
func (h *host) fill(t *testing.T, entries int) {
	t.Helper()
	entry, err := command.EncodeEntry(0, 1, [][]byte{[]byte("x")})
	if err != nil {
		t.Fatal(err)
	}
	r := h.node.running()
	for range entries - 1 {
		r.raft.Apply(entry, 0)
	}
	if err := r.lead.apply(entry).Error(); err != nil {
		t.Fatal(err)
	}
}

// restartSlowly waits until a node has applied the whole log, and then restarts it. After the
// restart, the node takes perEntry to apply each entry.
func (r *rig) restartSlowly(id string, delays *applyDelays, perEntry time.Duration) *host {
	r.t.Helper()
	last := r.leader().state.Index()
	poll.True(r.t, id+" to apply the log", func() bool { return r.hosts[id].state.Index() >= last })
	r.stop(id)
	delays.set(id, perEntry)
	return r.start(id)
}

func TestAReadyNodeLeadsIfTheLeaderDiesDuringAReplay(t *testing.T) {
	const raftQueue = 128 // the capacity of raft's queue for the state machine, in batches of entries
	// longLog is more entries than raft's queue holds, but fewer than snapshotThreshold, at which a
	// snapshot could make the replay unnecessary.
	const longLog = (raftQueue*maxAppendEntries + snapshotThreshold) / 2
	for name, tt := range map[string]struct {
		entries  int
		perEntry time.Duration
		writes   int  // changes proposed during c1's replay, each in its own batch
		early    bool // the leader dies before the restarted c1 has heard from it
		missed   bool // c1 was down while the entries were written
		silent   bool
	}{
		"few slow entries":          {entries: 20, perEntry: 2 * time.Second},
		"more than raft queues":     {entries: longLog, perEntry: 5 * time.Millisecond},
		"busy cluster":              {entries: 20, perEntry: 2 * time.Second, writes: 2 * raftQueue},
		"commit index is not known": {entries: 20, perEntry: 2 * time.Second, early: true},
		"entries have just arrived": {entries: 20, perEntry: 2 * time.Second, missed: true},
		"silent leader":             {entries: 20, perEntry: 2 * time.Second, silent: true},
	} {
		t.Run(name, func(t *testing.T) {
			withApplyDelays(t, func(t *testing.T, r *rig, delays *applyDelays) {
				old, slow := r.hosts["c3"], r.hosts["c1"]
				if tt.missed {
					r.stop("c1")
					old.fill(t, tt.entries)
					r.start("c1")
					delays.set("c1", tt.perEntry)
				} else {
					old.fill(t, tt.entries)
					r.restartSlowly("c1", delays, tt.perEntry)
				}
				for i := range tt.writes {
					old.propose(t, fmt.Sprint(i))
				}
				if !tt.early {
					poll.True(t, "c1 to receive the commit index", func() bool { return slow.node.Stats().CommitIndex >= old.state.Index() })
				}
				died, observed := time.Now(), command.ObservedRefused
				if tt.silent {
					observed = command.ObservedSilence
					r.net.(*bubble.Network).Limit("c3", 0)
				} else {
					r.kill("c3")
				}
				if tt.early {
					if err := slow.node.Campaign(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				next := r.leader("c3")
				outage := time.Since(died)
				next.propose(t, "after")
				if next.id != "c2" || !slow.node.Replay().Active {
					t.Fatalf("%s leads after %v, want c2 while c1 is replaying (%+v)", next.id, outage, slow.node.Replay())
				}
				if took := time.Since(died); took > 2*time.Second {
					t.Errorf("the next write succeeded after %v", took)
				}
				if !r.log.contains("replaying its log, transferring leadership") {
					t.Error("c1 did not win the election, so this test shows nothing")
				}
				epochs := delays.epochs()
				if len(epochs) != 1 {
					t.Fatalf("got the epochs %+v, want one", epochs)
				}
				why := epochs[0]
				reported := time.Duration(why.LeaderlessMS) * time.Millisecond
				if why.Previous != "c3" || reported < replayGrace {
					t.Errorf("the failover is explained as %+v, want the loss of c3 for about %v", why, outage)
				}
				// If the leader dies early, the test starts c1's election, possibly before c2
				// notices the failure. The cause that c2 reports can then differ.
				if why.Observed != observed && !tt.early {
					t.Errorf("observed %q, want %q", why.Observed, observed)
				}
			})
		})
	}
}

func TestAWinnerKeepsLeadershipIfAllVotersAreReplaying(t *testing.T) {
	withApplyDelays(t, func(t *testing.T, r *rig, delays *applyDelays) {
		r.hosts["c3"].fill(t, 20)
		// Both c1 and c2 will be replaying when c3 dies. c2 has a head start, but applies entries
		// more slowly and finishes later, so c1 has no reason to transfer leadership to it.
		r.restartSlowly("c2", delays, time.Second)
		time.Sleep(15 * time.Second)
		r.restartSlowly("c1", delays, 200*time.Millisecond)
		poll.True(t, "c1 to begin its replay", func() bool { return r.hosts["c1"].state.Index() > 0 })
		term := r.hosts["c3"].node.Stats().Term
		r.kill("c3")
		if next := r.leader("c3"); next.id != "c1" || next.node.Stats().Term != term+1 {
			t.Errorf("%s leads term %d, want c1 in term %d", next.id, next.node.Stats().Term, term+1)
		}
		if why := delays.epochs(); len(why) != 1 || why[0].LeaderlessMS < 3000 {
			t.Errorf("got the epochs %+v, want one whose outage includes the replay", why)
		}
	})
}

func TestAWinnerTransfersLeadershipToAVoterThatFinishesFirst(t *testing.T) {
	withApplyDelays(t, func(t *testing.T, r *rig, delays *applyDelays) {
		r.hosts["c3"].fill(t, 20)
		for id, perEntry := range map[string]time.Duration{"c1": 2 * time.Second, "c2": 400 * time.Millisecond} {
			h := r.restartSlowly(id, delays, perEntry)
			poll.True(t, id+" to begin its replay", func() bool { return h.state.Index() > 0 })
		}
		r.kill("c3")
		if next := r.leader("c3"); next.id != "c2" || !r.hosts["c1"].node.Replay().Active {
			t.Errorf("%s leads, want c2 while c1 is replaying", next.id)
		}
	})
}

func TestAReplayingWinnerTriesOnlyOneTransfer(t *testing.T) {
	withApplyDelays(t, func(t *testing.T, r *rig, delays *applyDelays) {
		r.hosts["c3"].fill(t, 20)
		slow := r.restartSlowly("c1", delays, time.Second)
		poll.True(t, "c1 to begin its replay", func() bool { return slow.state.Index() > 0 })
		// Make c1's transfer to c2 fail: once c1 has won, start a transfer to the dead c3. Raft
		// refuses other transfers while that one is pending.
		r.kill("c3")
		poll.True(t, "c1 to win", func() bool { return slow.node.Stats().State == "leader" })
		slow.node.running().raft.LeadershipTransferToServer("c3", "c3")
		next := r.leader("c3")
		if attempts := strings.Count(r.log.text(), "replaying its log, transferring leadership"); next.id != "c1" || attempts != 1 {
			t.Errorf("%s leads after %d attempts, want c1 after one", next.id, attempts)
		}
	})
}

func TestReplayReportsItsProgress(t *testing.T) {
	withApplyDelays(t, func(t *testing.T, r *rig, delays *applyDelays) {
		leader := r.hosts["c3"]
		leader.fill(t, 5)
		last := leader.state.Index()
		h := r.restartSlowly("c1", delays, 100*time.Millisecond)
		if got, want := h.node.Replay(), (Replay{Active: true, Waiting: true, Target: last}); got != want {
			t.Errorf("at the start: %+v, want %+v", got, want)
		}
		poll.True(t, "the first entry", func() bool { return h.node.Replay().Applied > 0 })
		if got := h.node.Replay(); !got.Active || got.Waiting || got.Target != last {
			t.Errorf("during the replay: %+v, want progress toward %d", got, last)
		}
		poll.True(t, "the end", func() bool { return h.node.Replay() == Replay{Applied: last, Target: last} })

		leader.fill(t, 30)
		time.Sleep(replayLag / 2)
		if got := h.node.Replay(); got.Active || got.Applied == got.Target {
			t.Errorf("slightly behind: %+v, want a backlog but no replay", got)
		}
		time.Sleep(replayLag)
		if got := h.node.Replay(); !got.Active {
			t.Errorf("far behind: %+v, want a replay", got)
		}
	})
}

func TestEntriesThatALeaderReplacesAreNotPartOfAReplay(t *testing.T) {
	withApplyDelays(t, func(t *testing.T, r *rig, _ *applyDelays) {
		old := r.hosts["c3"]
		before := old.node.Stats().LastIndex
		r.net.Isolate("c3")
		for range 10 {
			old.node.running().raft.Apply([]byte("never committed"), 0)
		}
		poll.True(t, "the entries in the log", func() bool { return old.node.Stats().LastIndex == before+10 })
		r.stop("c3")
		last := r.leader("c3").state.Index()
		h := r.start("c3")
		poll.True(t, "the end of the replay", func() bool { return h.node.Replay() == Replay{Applied: last, Target: last} })
	})
}

func TestTheBacklogIsBoundedAndKeepsItsOrder(t *testing.T) {
	virtual(t, nil, nil, func(t *testing.T, _ *rig) {
		b, release := newBacklog(&machine{}), make(chan struct{})
		var order []int
		var added atomic.Int32
		var adding sync.WaitGroup
		adding.Go(func() {
			for i := range 4 {
				b.mu.Lock()
				b.add(maxBacklogBytes/2, func() {
					<-release
					order = append(order, i)
				})
				b.mu.Unlock()
				added.Add(1)
			}
		})
		time.Sleep(time.Second)
		if n := added.Load(); n != 2 {
			t.Errorf("%d tasks are queued, want 2", n)
		}
		close(release)
		adding.Wait()
		b.working.Wait()
		if !slices.Equal(order, []int{0, 1, 2, 3}) {
			t.Errorf("ran in the order %v", order)
		}
	})
}

func TestAReplayDoesNotDelayAShutdown(t *testing.T) {
	withApplyDelays(t, func(t *testing.T, r *rig, delays *applyDelays) {
		r.hosts["c3"].fill(t, 100)
		h := r.restartSlowly("c1", delays, time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := h.node.Snapshot(ctx); err != nil && ctx.Err() == nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // lets an automatic snapshot start, which also waits for the replay
		began := time.Now()
		r.stop("c1")
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
		// The shutdown dropped queued entries. If a snapshot claimed to include them, the node
		// would never apply them after the restart.
		delays.set("c1", 0)
		h = r.start("c1")
		r.agree()
		if got, want := h.state.Stale, r.hosts["c3"].state.Stale; got != want {
			t.Errorf("c1 has applied %d of the %d entries", got, want)
		}
	})
}
