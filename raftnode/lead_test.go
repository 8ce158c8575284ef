package raftnode

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	poll "rcd/internal/testing/await"
)

// reins controls which duties fail, and records which ran.
type reins struct {
	shutdown time.Duration // how long duties need to end

	mu      sync.Mutex
	broken  map[string]bool
	running map[string]int
	epochs  map[string][]Epoch
	terms   []uint64 // of all hosts, in the order in which their duties started
	overlap bool
}

var errBroken = errors.New("cannot establish")

// duties returns the duties of a host.
func (d *reins) duties(id string) func(context.Context, Epoch) error {
	return func(ctx context.Context, e Epoch) error {
		d.mu.Lock()
		if d.broken[id] {
			d.mu.Unlock()
			return errBroken
		}
		d.running[id]++
		d.overlap = d.overlap || d.running[id] > 1
		d.epochs[id] = append(d.epochs[id], e)
		d.terms = append(d.terms, e.Term)
		d.mu.Unlock()
		<-ctx.Done()
		time.Sleep(d.shutdown)
		d.mu.Lock()
		d.running[id]--
		d.mu.Unlock()
		return ctx.Err()
	}
}

func newReins(shutdown time.Duration) *reins {
	return &reins{shutdown: shutdown, broken: map[string]bool{}, running: map[string]int{}, epochs: map[string][]Epoch{}}
}

func TestFailedDutiesTransferLeadership(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		d := newReins(100 * time.Millisecond)
		r.reins = d
		r.startAll()
		first := r.leader()
		first.propose(t, "a")
		d.mu.Lock()
		d.broken[first.id] = true
		d.mu.Unlock()
		if err := first.node.Campaign(t.Context()); err != nil { // a new epoch here
			t.Fatal(err)
		}
		start := time.Now()
		next := r.leader(first.id)
		next.propose(t, "b")
		if took := time.Since(start); took > 200*time.Millisecond {
			t.Errorf("the others waited %v", took)
		}
		if !r.log.contains(errBroken.Error()) {
			t.Error("the error was not logged")
		}
	})
}

func TestFailedDutiesOfASingleNodeAreTriedAgainInANewEpoch(t *testing.T) {
	virtual(t, single, []string{"c1"}, func(t *testing.T, r *rig) {
		var mu sync.Mutex
		var terms []uint64
		h := r.start("c1")
		h.node.life.mu.Lock()
		h.node.life.duties = nil
		h.node.life.mu.Unlock()
		h.node.Lead(func(ctx context.Context, e Epoch) error {
			mu.Lock()
			terms = append(terms, e.Term)
			tries := len(terms)
			mu.Unlock()
			if tries < 3 {
				return errBroken
			}
			<-ctx.Done()
			return nil
		})
		poll.True(t, "the third try", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(terms) >= 3 && h.leads()
		})
		h.propose(t, "x")
		if len(slices.Compact(slices.Clone(terms))) != 3 {
			t.Errorf("the duties ran in the epochs %d", terms)
		}
	})
}

// TestRegainWithinAMillisecondIsANewEpoch: the node wins an election against itself before any
// goroutine has noticed the loss.
func TestRegainWithinAMillisecondIsANewEpoch(t *testing.T) {
	virtual(t, nil, three, func(t *testing.T, r *rig) {
		d := newReins(100 * time.Millisecond)
		r.reins = d
		r.startAll()
		h := r.leader()
		h.propose(t, "a")
		before, _ := h.node.Epoch()
		const rounds = 20
		for range rounds {
			if err := h.node.Campaign(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		h.propose(t, "b")
		after, _ := h.node.Epoch()
		if after.Term < before.Term+rounds || after.BeginIndex <= before.BeginIndex || !after.Started.After(before.Started) {
			t.Errorf("epoch %+v, then %+v", before, after)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.overlap {
			t.Error("duties of two epochs ran at once")
		}
		if n := len(d.epochs[h.id]); n != rounds+1 {
			t.Errorf("duties ran %d times", n)
		}
		if r.hosts["c1"].state.Begins != rounds+1 {
			t.Errorf("%d epochs were begun", r.hosts["c1"].state.Begins)
		}
	})
}
