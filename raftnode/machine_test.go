package raftnode

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
)

// Raft decides at random which entries it drops at its shutdown, so this needs many rounds.
func TestANodeThatStopsDuringItsReplaySkipsNoEntry(t *testing.T) {
	var replays atomic.Bool
	slow := func(_ *Config, d *Deps) {
		if replays.Load() { // raft still reads the log while the first entries are applied
			d.Disk = func(op func() error) error { time.Sleep(time.Millisecond); return op() }
			d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(5 * time.Millisecond) }
		}
	}
	virtual(t, slow, three, func(t *testing.T, r *rig) {
		r.startAll()
		first := r.leader()
		for i := range 6 * maxAppendEntries {
			first.propose(t, strconv.Itoa(i))
		}
		r.stop(first.id)
		replays.Store(true)
		for round := range 30 {
			state := r.start(first.id).state
			poll.True(t, "the start of the replay", func() bool { return state.Index() > 0 })
			r.stop(first.id)
			for i := range state.total() {
				if state.count(strconv.Itoa(i)) != 1 {
					t.Errorf("round %d: command %d was skipped, and later ones were applied", round, i)
					break
				}
			}
		}
	})
}

func TestAClosedMachineTakesNoSnapshot(t *testing.T) {
	m := &machine{inner: newTally()}
	m.closed.Store(true)
	if _, err := m.Snapshot(); !errors.Is(err, ErrClosed) {
		t.Errorf("snapshot: %v", err)
	}
}

func TestLeadershipDoesNotMoveToANodeThatReplaysItsLog(t *testing.T) {
	var replays atomic.Bool
	slow := func(_ *Config, d *Deps) {
		if replays.Load() {
			d.OnApply = func(uint64, uint64, []command.Event) { time.Sleep(20 * time.Millisecond) }
		}
	}
	// Raft chooses the first of the followers with the longest log.
	virtual(t, slow, three, func(t *testing.T, r *rig) {
		r.startAll()
		first := r.leader()
		for i := range 200 {
			first.propose(t, strconv.Itoa(i))
		}
		others := slices.DeleteFunc(slices.Clone(three), func(id string) bool { return id == first.id })
		r.stop(others[0])
		replays.Store(true)
		state := r.start(others[0]).state
		poll.True(t, "the start of the replay", func() bool { return state.Index() > 0 })
		began := time.Now()
		r.stop(first.id)
		if next := r.leader(first.id); next.id != others[1] || time.Since(began) > 200*time.Millisecond {
			t.Errorf("%s leads after %v, while %s replayed its log", next.id, time.Since(began), others[0])
		}
	})
}

// After failed requests, raft pauses the replication to a follower for seconds.
func TestLeadershipDoesNotMoveToANodeThatHasJustReturned(t *testing.T) {
	for away := range 2 { // the order of the responses must not matter
		virtual(t, nil, three, func(t *testing.T, r *rig) {
			r.startAll()
			first := r.leader()
			others := slices.DeleteFunc(slices.Clone(three), func(id string) bool { return id == first.id })
			r.stop(others[away])
			first.propose(t, "missed")
			time.Sleep(15 * time.Second)
			r.start(others[away])
			time.Sleep(time.Second)
			if id := first.node.running().findSuccessors(t.Context(), successorTimeout, first.node.running().successorProbe()).ready; id == "" || r.hosts[id].state.count("missed") == 0 {
				t.Errorf("the successor %q lacks an entry", id)
			}
		})
	}
}
