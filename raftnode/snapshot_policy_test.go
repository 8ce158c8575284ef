package raftnode

import (
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
)

// slowState is a state machine whose entries and snapshots take time.
type slowState struct {
	*tally
	*stateCosts
}

type stateCosts struct {
	perEntry, perSnapshot atomic.Int64 // the time.Duration that each takes
	full                  atomic.Bool  // simulates a full disk, so that snapshots fail
	snapshots             atomic.Int32 // counts attempts to write a snapshot
}

func (s slowState) Apply(index, term uint64, data []byte) ([]command.Result, []command.Event, error) {
	time.Sleep(time.Duration(s.perEntry.Load()))
	return s.tally.Apply(index, term, data)
}

func (s slowState) Snapshot() (Snapshot, error) {
	state, err := s.tally.Snapshot()
	return slowSnapshot{state, s.stateCosts}, err
}

type slowSnapshot struct {
	Snapshot
	*stateCosts
}

func (s slowSnapshot) WriteTo(w io.Writer) (int64, error) {
	s.snapshots.Add(1)
	time.Sleep(time.Duration(s.perSnapshot.Load()))
	if s.full.Load() {
		return 0, syscall.ENOSPC
	}
	return s.Snapshot.WriteTo(w)
}

// withSlowState runs a test on a single node whose state machine takes as long as the test sets in
// stateCosts.
func withSlowState(t *testing.T, test func(*testing.T, *rig, *stateCosts)) {
	costs := new(stateCosts)
	virtual(t, func(c *Config, d *Deps) {
		single(c, d)
		d.StateMachine = slowState{d.StateMachine.(*tally), costs}
	}, []string{"c1"}, func(t *testing.T, r *rig) {
		r.start("c1")
		r.leader()
		test(t, r, costs)
	})
}

func TestSnapshotByTimeSpentApplying(t *testing.T) {
	withSlowState(t, func(t *testing.T, r *rig, costs *stateCosts) {
		h := r.leader()
		costs.perEntry.Store(int64(snapshotApplyTime * 3 / 5))
		for round := range int32(2) {
			h.propose(t, "x")
			time.Sleep(time.Minute)
			if n := costs.snapshots.Load(); n != round {
				t.Fatalf("%d snapshots after a cheap entry, want %d", n, round)
			}
			last := h.propose(t, "x")
			time.Sleep(2 * watchInterval)
			if got := h.node.Stats().SnapshotIndex; got != last {
				t.Fatalf("the snapshot ends at %d, want %d", got, last)
			}
		}
	})
}

func TestSlowSnapshotsUseABoundedShareOfTheTime(t *testing.T) {
	const perSnapshot, busy = time.Second, 200 * time.Second
	for name, tt := range map[string]struct {
		idle        time.Duration // the pause after each entry; applying an entry takes a second
		least, most time.Duration // the allowed share of time spent on snapshots, in percent
	}{
		"light load": {9 * time.Second, 4, 5},
		"saturated":  {0, 20, 25},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowState(t, func(t *testing.T, r *rig, costs *stateCosts) {
				h := r.leader()
				costs.perEntry.Store(int64(time.Second))
				costs.perSnapshot.Store(int64(perSnapshot))
				var last uint64
				for began := time.Now(); time.Since(began) < busy; time.Sleep(tt.idle) {
					last = h.propose(t, "x")
				}
				if share := 100 * time.Duration(costs.snapshots.Load()) * perSnapshot / busy; share < tt.least || share > tt.most {
					t.Errorf("snapshots took %d%% of the time, want %d to %d%%", share, tt.least, tt.most)
				}
				poll.True(t, "a snapshot of the rest", func() bool { return h.node.Stats().SnapshotIndex == last })
			})
		})
	}
}

func TestALongLogIsReplayedOnlyOnce(t *testing.T) {
	withSlowState(t, func(t *testing.T, r *rig, costs *stateCosts) {
		r.leader().fill(t, 30)
		last := r.leader().state.Index()
		r.stop("c1")
		costs.perEntry.Store(int64(time.Second))
		costs.perSnapshot.Store(int64(time.Second))
		r.start("c1")
		r.leader()
		time.Sleep(2 * time.Second)
		r.stop("c1")
		if got := r.start("c1").state.Index(); got < last {
			t.Errorf("started at index %d, want at least %d", got, last)
		}
	})
}

func TestAFailedSnapshotIsRepeatedAfterAPause(t *testing.T) {
	withSlowState(t, func(t *testing.T, r *rig, costs *stateCosts) {
		h := r.leader()
		costs.full.Store(true)
		costs.perEntry.Store(int64(snapshotApplyTime))
		last := h.propose(t, "x")
		time.Sleep(snapshotFailurePause / 2)
		if n := costs.snapshots.Load(); n != 1 {
			t.Errorf("%d attempts, want 1", n)
		}
		if err := h.node.Snapshot(t.Context()); err == nil {
			t.Error("a requested snapshot did not report the failure")
		}
		costs.full.Store(false)
		poll.True(t, "a snapshot", func() bool { return h.node.Stats().SnapshotIndex == last })
	})
}

func TestACostlyReplayDoesNotJustifyFillingTheDisk(t *testing.T) {
	withSlowState(t, func(t *testing.T, r *rig, costs *stateCosts) {
		h := r.leader()
		const largerThanAnyDisk = 1 << 60
		h.node.machine.costs.recordWritten(0, 0, largerThanAnyDisk)
		costs.perEntry.Store(int64(snapshotApplyTime))
		h.propose(t, "x")
		time.Sleep(time.Minute)
		if n := costs.snapshots.Load(); n != 0 {
			t.Errorf("%d snapshots, want none", n)
		}
	})
}

func TestASnapshotCanFollowAMembershipChangeOnAnIdleCluster(t *testing.T) {
	growing(t, func(t *testing.T, r *rig) {
		r.joinAs("c2")
		last := r.hosts["c1"].node.Stats().LastIndex
		for _, id := range []string{"c1", "c2"} {
			h := r.hosts[id]
			poll.True(t, id+" to commit the change", func() bool { return h.node.running().raft.AppliedIndex() == last })
			if err := h.node.Snapshot(t.Context()); err != nil {
				t.Fatalf("%s: %v", id, err)
			}
		}
		r.stop("c2")
		h := r.start("c2")
		if got := h.node.Stats().SnapshotIndex; got != last || h.state.count("first") != 1 || h.node.Replay().Active {
			t.Errorf("c2 started from a snapshot at %d with %+v, want the whole state at %d", got, h.node.Replay(), last)
		}
		r.leader().propose(t, "second")
		poll.True(t, "the next entry on c2", func() bool { return h.state.count("second") == 1 })
	})
}

func TestASnapshotWaitsForATransferOfLeadership(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		r.startAll()
		leader := r.settled()
		down := r.others(leader.id)[0].id
		r.kill(down)
		last := leader.propose(t, "x")
		r.net.Isolate(down)
		transferred := make(chan error)
		go func() { transferred <- leader.node.TransferTo(t.Context(), down) }()
		time.Sleep(commitTimeout)
		if err := leader.node.Snapshot(t.Context()); err != nil || leader.node.Stats().SnapshotIndex != last {
			t.Errorf("got %v and a snapshot at %d, want one at %d", err, leader.node.Stats().SnapshotIndex, last)
		}
		if err := <-transferred; err == nil {
			t.Errorf("the transfer to %s succeeded, although it is down", down)
		}
	})
}
