package raftnode

import (
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxBacklogBytes limits the memory used by committed entries that are waiting for the state
	// machine. It is enough for all entries between two snapshots. At the limit, raft has to wait.
	maxBacklogBytes = 2 * snapshotLogBytes
	// taskBytes is the approximate memory overhead of one queued entry, excluding its data.
	taskBytes = 512
)

// backlog implements raft.FSM. It queues the raft library's calls, such as Apply, and passes them
// to the state machine in order on a separate goroutine.
//
// Raft's own queue holds only 128 batches, which may be single entries. When that queue is full,
// raft's main loop blocks. A node that replays its log could then not vote, store entries or transfer
// leadership.
type backlog struct {
	machine *machine
	working sync.WaitGroup

	mu       sync.Mutex // guards the next fields
	shrunk   *sync.Cond
	tasks    []task // the first one is running
	bytes    int    // total size of tasks
	received uint64 // index of the last command that raft has delivered
	// inherited is the index of the last command that was already in the log when the node started
	// or won an election, or 0 if a snapshot covers that command. The node counts as replaying its
	// log until it has applied that command. Raft delivers the command only once it is known to be
	// committed.
	inherited uint64
}

// task is a queued call to the state machine.
type task struct {
	run    func()
	bytes  int
	queued time.Time
}

var _ raft.ConfigurationStore = (*backlog)(nil)

func newBacklog(m *machine) *backlog {
	b := &backlog{machine: m}
	b.shrunk = sync.NewCond(&b.mu)
	return b
}

// add queues a call, first waiting until the backlog is below its limit. The caller must hold b.mu.
func (b *backlog) add(bytes int, run func()) {
	for b.bytes >= maxBacklogBytes {
		b.shrunk.Wait()
	}
	t := task{run: run, bytes: bytes + taskBytes, queued: time.Now()}
	b.tasks = append(b.tasks, t)
	b.bytes += t.bytes
	if len(b.tasks) == 1 {
		b.working.Go(b.work)
	}
}

// work runs tasks until the queue is empty. If the node has shut down or halted on a fatal error,
// each task returns immediately.
func (b *backlog) work() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.tasks) > 0 {
		t := b.tasks[0]
		b.mu.Unlock()
		t.run()
		b.mu.Lock()
		b.tasks[0] = task{}
		b.tasks = b.tasks[1:]
		b.bytes -= t.bytes
		b.shrunk.Signal()
	}
}

// queuedEntry is what raft's ApplyFuture returns as its response. It holds the result once the
// state machine has applied the entry.
type queuedEntry struct {
	done   chan struct{}
	result any // the return value of machine.Apply; valid once done is closed
}

// Apply implements raft.FSM. It returns a *queuedEntry.
func (b *backlog) Apply(entry *raft.Log) any {
	// A leader writes entries to its own disk in the background, so wait until this entry is
	// written. The wait may call runtime.Goexit, so it must run on raft's goroutine.
	b.machine.early.wait(entry.Index)
	queued := &queuedEntry{done: make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.received = entry.Index
	b.add(len(entry.Data), func() {
		queued.result = b.machine.Apply(entry)
		close(queued.done)
	})
	return queued
}

// appliedFuture wraps raft's ApplyFuture, which completes as soon as the committed entry is queued
// in the backlog. The wrapper completes only when the state machine has applied the entry.
type appliedFuture struct{ raft.ApplyFuture }

func (f appliedFuture) Error() error {
	if err := f.ApplyFuture.Error(); err != nil {
		return err
	}
	if queued, ok := f.ApplyFuture.Response().(*queuedEntry); ok {
		<-queued.done
	}
	return nil
}

// Response returns the result of machine.Apply, or nil if raft stopped before the entry reached the
// disk. Call it only after Error has returned nil.
func (f appliedFuture) Response() any {
	if queued, ok := f.ApplyFuture.Response().(*queuedEntry); ok {
		return queued.result
	}
	return nil
}

// StoreConfiguration implements raft.ConfigurationStore. Without this method, raft would not count
// a membership change as applied, and would refuse all snapshots until the next command.
func (b *backlog) StoreConfiguration(uint64, raft.Configuration) {}

// queuedSnapshot is a snapshot that is taken once all entries queued before it have been applied.
type queuedSnapshot struct {
	done  chan struct{}
	state raft.FSMSnapshot // valid when done is closed, as is err
	err   error
}

// Snapshot implements raft.FSM. It queues the snapshot behind the pending entries and returns
// without waiting for them. The Persist method of the result does the waiting.
func (b *backlog) Snapshot() (raft.FSMSnapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.received == 0 && b.machine.current() == 0 { // no command has arrived, only membership changes
		return nil, raft.ErrNothingNewToSnapshot
	}
	queued := &queuedSnapshot{done: make(chan struct{})}
	b.add(0, func() {
		queued.state, queued.err = b.machine.Snapshot()
		close(queued.done)
	})
	return queued, nil
}

// Persist implements raft.FSMSnapshot. After an error, raft cancels the sink.
func (s *queuedSnapshot) Persist(sink raft.SnapshotSink) error {
	<-s.done
	if s.err != nil {
		return s.err
	}
	return s.state.Persist(sink)
}

// Release implements raft.FSMSnapshot.
func (*queuedSnapshot) Release() {}

// Restore implements raft.FSM. It waits until the state machine has loaded the snapshot, because
// raft discards its log once Restore returns.
func (b *backlog) Restore(r io.ReadCloser) error {
	done := make(chan error, 1)
	b.mu.Lock()
	b.add(0, func() { done <- b.machine.Restore(r) })
	b.mu.Unlock()
	if err := <-done; err != nil {
		return err
	}
	b.limitInherited(0)
	return nil
}
