package raftnode

import (
	"runtime"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// early has the entries of a leader that its disk has not written yet. The followers receive them meanwhile, so that a
// commit takes the time of one disk and not of two.
//
// Raft counts the copy of the leader as soon as StoreLogs returns. Therefore the commit of an entry is not published
// before this copy is on the disk: the state machine of the leader waits for it, and the followers wait for that state
// machine. All other writes to the store wait for the earlier entries, also the one that stores the next term. So a node
// has all its entries on the disk before it responds to the next leader.
type early struct {
	write   func([]*raft.Log) error // fails only if raft ends
	writing sync.WaitGroup

	mu      sync.Mutex // guards the next fields
	changed *sync.Cond
	queue   []*raft.Log
	first   uint64   // that is not on the disk; 0: all are
	last    uint64   // that was added
	ended   bool     // raft has ended before the write
	others  []uint64 // entries of this leader that are no commands
}

func newEarly(write func([]*raft.Log) error) *early {
	e := &early{write: write}
	e.changed = sync.NewCond(&e.mu)
	return e
}

// add writes entries in the background.
func (e *early) add(logs []*raft.Log) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.queue = append(e.queue, logs...)
	e.last = logs[len(logs)-1].Index
	if e.first == 0 {
		e.first = logs[0].Index
		e.writing.Go(e.run)
	}
}

// run writes until the queue is empty. The entries in it share one write.
func (e *early) run() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.queue) > 0 {
		batch := e.queue
		e.queue = nil
		e.mu.Unlock()
		err := e.write(batch)
		e.mu.Lock()
		e.changed.Broadcast()
		if err != nil {
			e.ended = true
			return
		}
		e.first = batch[len(batch)-1].Index + 1
	}
	e.first = 0
}

// wait returns when all entries up to index are on the disk. If raft ends first, it ends the goroutine, which is one of
// raft.
func (e *early) wait(index uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for e.first != 0 && e.first <= index {
		if e.ended {
			runtime.Goexit()
		}
		e.changed.Wait()
	}
}

// settle waits for all entries that were added before the call.
func (e *early) settle() {
	e.mu.Lock()
	last := e.last
	e.mu.Unlock()
	e.wait(last)
}

// written returns index, or the last entry on the disk if that is earlier.
func (e *early) written(index uint64) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.first != 0 && e.first <= index {
		return e.first - 1
	}
	return index
}

// stateless records entries that the state machine does not receive. A leader writes them synchronously.
func (e *early) stateless(logs []*raft.Log) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, l := range logs {
		switch l.Type {
		case raft.LogCommand:
		case raft.LogNoop: // the first entry of a leader
			e.others = []uint64{l.Index}
		default:
			e.others = append(e.others, l.Index)
		}
	}
}

// published returns the commit index that followers may know: commit, or the last entry that the state machine of the
// leader has applied. Linearizable reads start from the latter, so no follower may be ahead of it.
func (e *early) published(commit, applied uint64) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	for applied < commit && slices.Contains(e.others, applied+1) {
		applied++
	}
	return min(commit, applied)
}
