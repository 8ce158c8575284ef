package raftnode

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
)

const (
	// maxQueued and maxQueuedBytes limit the queue. With submits of the usual size, maxQueued is
	// reached first.
	maxQueued      = 8192
	maxQueuedBytes = 32 << 20

	// submitShare is the share of both limits that submits can use (a quarter), so that kills,
	// settings and reports of agents are still accepted.
	submitShare = 4

	// commandOverhead is the maximum encoding overhead of a command in an entry.
	commandOverhead = 8

	// startLinger is how long reports of started jobs wait for another command, and maxLingering how
	// many of them. A session has at most 64 reports in progress, and its results need room.
	startLinger  = 10 * time.Millisecond
	maxLingering = 16
)

// log is the part of raft that the combiner uses. A future can be awaited only once.
type log interface {
	// apply submits an entry. It blocks until raft's main loop has accepted it, or until a timeout.
	// Entries are logged in the order of the calls.
	apply(data []byte) raft.ApplyFuture
}

// outcome is the result of a proposal.
type outcome struct {
	result command.Result
	index  uint64
	err    error
}

// proposal is a pending command. The mutex of the combiner guards all fields except cmd.
type proposal struct {
	cmd    []byte
	answer chan outcome // buffered; gets exactly one outcome, unless withdrawn
	handed bool         // passed to raft, so it may be logged
	gone   bool         // no longer in the queue, never passed to raft
}

// combiner creates entries from the commands that are proposed within one epoch. An entry contains
// the commands that are queued when it starts. A single command does not wait, except in linger,
// and a thousand share one disk write. The combiner opens after the start of the epoch and closes
// when leadership is lost.
type combiner struct {
	term  uint64
	stamp func() int64 // returns Unix nanoseconds for the next entry
	log   log
	// abandon ends the wait for futures that raft never completes.
	abandon context.Context

	wake chan struct{} // the queue may not be empty
	done chan struct{} // closed together with the combiner
	wait sync.WaitGroup

	mu     sync.Mutex // guards the next fields and the proposals in them
	queue  []*proposal
	bytes  int // of the queued commands, including withdrawn ones
	closed bool
}

func newCombiner(abandon context.Context, term uint64, stamp func() int64, log log) *combiner {
	c := &combiner{
		term: term, stamp: stamp, log: log, abandon: abandon,
		wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	c.wait.Go(c.run)
	return c
}

// propose returns the result of cmd. If ctx ends first, the error says whether the command may
// still take effect.
func (c *combiner) propose(ctx context.Context, cmd []byte) (command.Result, uint64, error) {
	p := &proposal{cmd: cmd, answer: make(chan outcome, 1)}
	if err := c.enqueue(p); err != nil {
		return command.Result{}, 0, err
	}
	select {
	case o := <-p.answer:
		return o.result, o.index, o.err
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case o := <-p.answer: // the result has priority if both are ready
		return o.result, o.index, o.err
	default:
	}
	if p.handed {
		return command.Result{}, 0, fmt.Errorf("%w: %w", ErrOutcomeUnknown, ctx.Err())
	}
	p.gone = true
	return command.Result{}, 0, fmt.Errorf("%w: %w", ErrOverloaded, ctx.Err())
}

func (c *combiner) enqueue(p *proposal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return ErrNotLeader
	}
	share := 1
	if command.KindOf(p.cmd) == command.KindJobEnqueue {
		share = submitShare
	}
	if len(c.queue) >= maxQueued/share || c.bytes+len(p.cmd) > maxQueuedBytes/share {
		return ErrOverloaded
	}
	c.queue = append(c.queue, p)
	c.bytes += len(p.cmd)
	c.signal()
	return nil
}

func (c *combiner) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// close rejects the queued commands and new ones. Commands that were passed to raft complete when
// raft completes them.
func (c *combiner) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	close(c.done)
	for _, p := range c.queue {
		p.answer <- outcome{err: ErrNotLeader}
	}
	c.queue, c.bytes = nil, 0
}

// run creates one entry after the other, so that the time stamps have the order of the log. Each waits for the previous
// one to commit: fewer and larger entries need less processor time than two at a time.
func (c *combiner) run() {
	for {
		select {
		case <-c.wake:
		case <-c.done:
			return
		}
		stamp := c.linger()
		batch := c.take()
		if len(batch) == 0 {
			continue
		}
		// Starts alone keep the earlier stamp, so that the wait is not missing from the duration of a job.
		if stamp == 0 || !onlyStarts(batch) {
			stamp = c.stamp()
		}
		future, err := c.submit(batch, stamp)
		if err != nil {
			answer(batch, err)
			continue
		}
		c.finish(batch, future)
	}
}

// linger waits for another command while the queue has only reports of started jobs. Their processes
// already run. An entry of their own would double the cost of a short job, and delay its result.
//
// It returns the stamp from before the wait, or 0 if it has not waited.
func (c *combiner) linger() (began int64) {
	if !c.canLinger() {
		return 0
	}
	began = c.stamp()
	timer := time.NewTimer(startLinger)
	defer timer.Stop()
	for c.canLinger() {
		select {
		case <-c.wake:
		case <-c.done:
		case <-timer.C:
			return began
		}
	}
	return began
}

func (c *combiner) canLinger() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue) > 0 && len(c.queue) <= maxLingering && onlyStarts(c.queue)
}

func onlyStarts(proposals []*proposal) bool {
	return !slices.ContainsFunc(proposals, func(p *proposal) bool { return command.KindOf(p.cmd) != command.KindJobStart })
}

// take removes the commands of the next entry from the queue.
func (c *combiner) take() []*proposal {
	c.mu.Lock()
	defer c.mu.Unlock()
	var batch []*proposal
	size, n := 0, 0
	for _, p := range c.queue {
		cost := len(p.cmd) + commandOverhead
		full := len(batch) == command.MaxCommandsPerEntry || size+cost > command.MaxEntryBytes
		if !p.gone && len(batch) > 0 && full {
			break
		}
		n++
		c.bytes -= len(p.cmd)
		if !p.gone {
			p.handed = true
			batch = append(batch, p)
			size += cost
		}
	}
	clear(c.queue[:n]) // the array is reused and must not keep the commands alive
	c.queue = c.queue[n:]
	if len(c.queue) > 0 {
		c.signal()
	}
	return batch
}

func (c *combiner) submit(batch []*proposal, stamp int64) (raft.ApplyFuture, error) {
	commands := make([][]byte, len(batch))
	for i, p := range batch {
		commands[i] = p.cmd
	}
	data, err := command.EncodeEntry(c.term, stamp, commands)
	if err != nil {
		return nil, err
	}
	return c.log.apply(data), nil
}

// finish waits for an entry and distributes the results.
func (c *combiner) finish(batch []*proposal, future raft.ApplyFuture) {
	if err := await(c.abandon, future); err != nil {
		answer(batch, proposeError(err))
		return
	}
	got, ok := future.Response().(applied)
	switch {
	case !ok:
		answer(batch, fmt.Errorf("%w: no result from the state machine", ErrOutcomeUnknown))
	case got.err != nil:
		answer(batch, fmt.Errorf("%w: %w", ErrOutcomeUnknown, got.err))
	case got.term != c.term:
		// Leadership was lost and regained before raft logged the entry. Every replica rejected it
		// as stale, so it had no effect.
		answer(batch, ErrNotLeader)
	case len(got.results) != len(batch):
		panic(fmt.Sprintf("raftnode: state machine returned %d results for %d commands at index %d", len(got.results), len(batch), future.Index()))
	default:
		for i, p := range batch {
			p.answer <- outcome{result: got.results[i], index: future.Index()}
		}
	}
}

func answer(batch []*proposal, err error) {
	for _, p := range batch {
		p.answer <- outcome{err: err}
	}
}

// await returns the error of a future, or errAbandoned if ctx ends first. At shutdown, raft never
// completes the futures between its main loop and its state machine loop. The goroutine that waits
// for such a future leaks.
func await(ctx context.Context, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errAbandoned
	}
}
