package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
)

// StateMachine is the replicated state machine. Apply, Snapshot and Restore are not called
// concurrently. Index can be called at any time.
type StateMachine interface {
	// Apply applies an entry and returns the result of each command, in order. An error means that
	// this build cannot decode the entry or does not support one of its commands. The node then
	// halts.
	Apply(index, term uint64, data []byte) (results []command.Result, events []command.Event, err error)
	// Snapshot returns the current state. It must be fast.
	Snapshot() (Snapshot, error)
	// Restore replaces the state. It must not keep the reader. If the error wraps ErrHalted, the
	// node halts.
	Restore(io.Reader) error
	// Index returns the last applied index, also after Restore.
	Index() uint64
}

// Snapshot is an immutable state that can be written while Apply continues.
type Snapshot interface {
	WriteTo(io.Writer) (int64, error)
}

// slowApply is the duration from which an apply is logged, because it delays all others.
const slowApply = 100 * time.Millisecond

// applied is the response of raft's future for an entry.
type applied struct {
	term    uint64 // term of the entry in the log
	results []command.Result
	err     error // set if the node has halted
}

// machine implements raft.FSM behind the backlog, and lets callers wait for an index.
type machine struct {
	inner   StateMachine
	onApply func(index, term uint64, events []command.Event) // can be nil
	onHalt  func(error)
	logger  *slog.Logger
	early   *early // set before raft starts
	// closed is set before raft shuts down. From then on, raft drops entries at random and still delivers later ones.
	closed atomic.Bool
	costs  snapshotCosts

	mu      sync.Mutex // guards the next fields
	index   uint64
	changed chan struct{} // if not nil, closed when the index changes
	halted  error
	raising bool // raft is starting; start returns the error of a halt
}

var _ raft.FSM = (*machine)(nil)

// Apply implements raft.FSM. After a halt or a shutdown it does nothing, because the state would differ
// from that of the other nodes.
func (m *machine) Apply(entry *raft.Log) any {
	if err := m.stopped(); err != nil {
		return applied{term: entry.Term, err: err}
	}
	start := time.Now()
	results, events, err := m.inner.Apply(entry.Index, entry.Term, entry.Data)
	if err != nil {
		err = fmt.Errorf("%w: entry %d of term %d: %w", ErrHalted, entry.Index, entry.Term, err)
		m.stop(err)
		return applied{term: entry.Term, err: err}
	}
	if took := time.Since(start); took > slowApply {
		m.logger.Warn("slow apply", "index", entry.Index, "took", took, "bytes", len(entry.Data))
	}
	if m.onApply != nil {
		m.onApply(entry.Index, entry.Term, events)
	}
	m.costs.addApply(time.Since(start))
	m.advance(entry.Index)
	return applied{term: entry.Term, results: results}
}

// Snapshot implements raft.FSM. It fails after a halt or a shutdown, because raft would store the
// snapshot with the index of entries that were not applied.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.stopped(); err != nil {
		return nil, err
	}
	s, err := m.inner.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("snapshot the state: %w", err)
	}
	return persistent{inner: s, costs: &m.costs, covers: m.costs.applyTime()}, nil
}

// Restore implements raft.FSM.
func (m *machine) Restore(r io.ReadCloser) error {
	defer r.Close()
	if err := m.haltError(); err != nil {
		return err
	}
	if err := m.inner.Restore(r); err != nil {
		err = fmt.Errorf("restore a snapshot: %w", err)
		if errors.Is(err, ErrHalted) {
			m.stop(err)
		}
		return err
	}
	m.costs.recordRestored()
	m.advance(m.inner.Index())
	return nil
}

// stop permanently stops the state machine and reports the reason once.
func (m *machine) stop(why error) {
	m.mu.Lock()
	first, raising := m.halted == nil, m.raising
	if first {
		m.halted = why
	}
	m.mu.Unlock()
	if first && !raising {
		m.onHalt(why)
	}
}

// raise marks the start or the end of the start of raft. An error in that time is returned by the
// start.
func (m *machine) raise(begins bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.raising = begins
}

// stopped returns why entries are no longer applied, or nil.
func (m *machine) stopped() error {
	err := m.haltError()
	if err == nil && m.closed.Load() {
		return ErrClosed
	}
	return err
}

func (m *machine) haltError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.halted
}

func (m *machine) current() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.index
}

func (m *machine) advance(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index = index
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// wait returns when index is applied, or the error of ctx.
func (m *machine) wait(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		if m.index >= index {
			m.mu.Unlock()
			return nil
		}
		if m.changed == nil {
			m.changed = make(chan struct{})
		}
		changed := m.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// persistent implements raft.FSMSnapshot.
type persistent struct {
	inner  Snapshot
	costs  *snapshotCosts
	covers time.Duration // see snapshotCosts.recordWritten
}

func (p persistent) Persist(sink raft.SnapshotSink) error {
	start := time.Now()
	bytes, err := p.inner.WriteTo(sink)
	if err != nil {
		sink.Cancel()
		return fmt.Errorf("write snapshot %s: %w", sink.ID(), err)
	}
	if err := sink.Close(); err != nil {
		return err
	}
	p.costs.recordWritten(p.covers, time.Since(start), bytes)
	return nil
}

func (persistent) Release() {}
