package raftnode

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"rcd/fsm/command"
	"rcd/internal/clock"
)

const (
	// enqueueTimeout is how long raft's main loop can take to accept an entry. If it takes longer,
	// it is blocked by a disk write.
	enqueueTimeout = time.Second
	// beginRetry is the pause before the next try to begin an epoch.
	beginRetry = 20 * time.Millisecond
	// dutiesRetry is the pause before an election if no other voter can lead.
	dutiesRetry = time.Second
	// notifyBacklog is the number of leadership changes that can be queued. Raft's main loop blocks
	// beyond it.
	notifyBacklog = 8
)

// Epoch is a term that this node has begun as the leader.
type Epoch struct {
	Term       uint64
	BeginIndex uint64    // index of epoch.begin, which was applied here
	Started    time.Time // with a monotonic reading, to measure the age of the epoch
}

// term is an uninterrupted period of leadership, as signalled by raft.
type term struct {
	ctx context.Context
	end context.CancelFunc
}

// leadership manages epochs. When the node becomes leader, it commits epoch.begin, opens the
// combiner and runs the duties. When leadership is lost, it ends all three and waits for them
// before the next epoch. The goroutine run does that. The goroutine watchSignals only cancels
// contexts, so that raft never waits.
type leadership struct {
	raft   *raft.Raft
	notify <-chan bool
	deps   *Deps
	self   string
	last   *lastLeader
	// resign ends leadership because the duties have failed.
	resign    func(ctx context.Context, why error)
	abandon   context.Context
	logger    *slog.Logger
	signalled func(leads bool) // called when raft has gained or lost leadership
	// finishReplay returns when the node has applied its log, or when ctx ends.
	finishReplay func(ctx context.Context)

	mu       sync.Mutex // guards the next fields
	duties   func(context.Context, Epoch) error
	term     *term // the latest, nil if not leader
	epoch    Epoch // valid if combiner is not nil
	combiner *combiner
	leading  bool // until everything that the term has started has ended
	refused  bool // raft has rejected epoch.begin in this term
	closed   bool
	changed  chan struct{} // closed and replaced at every change
}

// apply implements log.
func (l *leadership) apply(data []byte) raft.ApplyFuture {
	return appliedFuture{l.raft.Apply(data, enqueueTimeout)}
}

// update changes the state under the lock and notifies waiting goroutines.
func (l *leadership) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	close(l.changed)
	l.changed = make(chan struct{})
}

// watchSignals processes the signals of raft until stop ends. Raft signals every loss and every
// acquisition, however short.
func (l *leadership) watchSignals(stop context.Context) {
	for {
		select {
		case gained := <-l.notify:
			l.signalled(gained)
			l.update(func() {
				if l.term != nil {
					l.term.end()
					l.term = nil
				}
				if gained && !l.closed {
					ctx, end := context.WithCancel(stop)
					l.term = &term{ctx, end}
				}
			})
		case <-stop.Done():
			return
		}
	}
}

// run leads while the node is the leader, until stop ends.
func (l *leadership) run(stop context.Context) {
	var last *term
	for {
		l.mu.Lock()
		t, ready, changed := l.term, l.duties != nil, l.changed
		l.mu.Unlock()
		if t != nil && t != last && ready {
			last = t
			l.update(func() { l.leading, l.refused = true, false })
			l.lead(t)
			l.update(func() { l.leading = false })
			continue
		}
		select {
		case <-changed:
		case <-stop.Done():
			return
		}
	}
}

// lead leads for one term, from epoch.begin until leadership is lost. The duties run once in an epoch:
// they would not know which orders were sent before, and a job could run twice.
func (l *leadership) lead(t *term) {
	l.finishReplay(t.ctx)
	if epoch, ok := l.begin(t); ok {
		l.logger.Info("leading", "term", epoch.Term, "index", epoch.BeginIndex)
		l.last.recordContact(l.self, epoch.Term)
		if err := l.serve(t.ctx, epoch); errors.Is(err, ErrHandOver) {
			l.logger.Info("transferring leadership", "term", epoch.Term, "reason", err)
			l.resign(t.ctx, err)
		} else if err != nil {
			l.logger.Error("failed to run the duties of the leader, transferring leadership", "term", epoch.Term, "err", err)
			l.resign(t.ctx, err)
		}
		defer l.logger.Info("no longer leading", "term", epoch.Term)
	}
	<-t.ctx.Done()
}

// begin commits epoch.begin. It returns false if leadership is lost before that.
func (l *leadership) begin(t *term) (Epoch, bool) {
	for t.ctx.Err() == nil {
		if l.raft.State() != raft.Leader {
			return Epoch{}, false
		}
		term, started := l.raft.CurrentTerm(), l.deps.Clock.Now()
		data, err := command.EncodeEntry(term, started.UnixNano(), [][]byte{l.deps.EpochBegin(term, started)})
		if err != nil {
			panic("raftnode: failed to encode epoch.begin: " + err.Error())
		}
		future := l.apply(data)
		err = await(t.ctx, future)
		if err == nil {
			got, _ := future.Response().(applied)
			if got.err != nil {
				return Epoch{}, false // halted or closed
			}
			if got.term == term && len(got.results) == 1 && got.results[0].Code == command.OK {
				return Epoch{Term: term, BeginIndex: future.Index(), Started: started}, true
			}
			// Raft logged it in a later term, so every replica rejected it.
			l.logger.Warn("epoch.begin rejected", "term", term, "logged_in", got.term)
		}
		if errors.Is(err, errAbandoned) {
			return Epoch{}, false
		}
		if err != nil {
			l.logger.Warn("epoch.begin failed", "term", term, "err", err)
			l.update(func() { l.refused = true })
		}
		_ = clock.Sleep(t.ctx, beginRetry)
	}
	return Epoch{}, false
}

// serve runs the combiner and the duties until ctx ends or the duties fail, and returns the error
// of the duties. Both have ended when it returns.
func (l *leadership) serve(ctx context.Context, epoch Epoch) error {
	stamp := func() int64 { return epoch.Started.UnixNano() + int64(l.deps.Clock.Now().Sub(epoch.Started)) }
	c := newCombiner(l.abandon, epoch.Term, stamp, l)
	var duties func(context.Context, Epoch) error
	l.update(func() { l.epoch, l.combiner, duties = epoch, c, l.duties })
	group, within := errgroup.WithContext(ctx)
	group.Go(func() error { return duties(within, epoch) })
	group.Go(func() error {
		<-within.Done() // leadership is lost, or the duties have failed
		l.last.recordEnd(l.self, command.ObservedStepDown)
		l.update(func() { l.epoch, l.combiner = Epoch{}, nil })
		c.close()
		c.wait.Wait()
		return nil
	})
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil // an error of the duties is caused by the end of the context
}

// current returns the current epoch and its combiner, or nil.
func (l *leadership) current() (Epoch, *combiner) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epoch, l.combiner
}

// awaitEpoch returns the current epoch. If the node is the leader, it waits until the epoch has
// begun; otherwise it returns ErrNotLeader.
func (l *leadership) awaitEpoch(ctx context.Context) (Epoch, error) {
	for {
		l.mu.Lock()
		epoch, open, leads, changed := l.epoch, l.combiner != nil, l.term != nil, l.changed
		l.mu.Unlock()
		if open {
			return epoch, nil
		}
		if !leads {
			return Epoch{}, ErrNotLeader
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Epoch{}, ctx.Err()
		}
	}
}

// suspend ends the epoch of a leader that the others replace. Raft may not notice that, because its main loop waits for
// the disk. Proposals in progress have an unknown outcome.
func (l *leadership) suspend() {
	l.update(func() {
		if l.term != nil {
			l.term.end()
			l.term = nil
		}
	})
}

// suspended reports whether no term has begun here since the last one ended, and one could begin.
func (l *leadership) suspended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term == nil && l.duties != nil && !l.closed
}

// barred reports whether this node leads, but raft does not accept its epoch.
func (l *leadership) barred() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term != nil && l.refused && l.combiner == nil
}

// close ends leadership permanently. It waits up to limit for the entries in flight, which raft
// must still complete.
func (l *leadership) close(limit time.Duration) {
	l.update(func() {
		l.closed = true
		if l.combiner != nil {
			l.combiner.close()
		}
		if l.term != nil {
			l.term.end()
			l.term = nil
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for {
		l.mu.Lock()
		busy, changed := l.leading, l.changed
		l.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
