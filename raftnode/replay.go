package raftnode

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// replayLag is how long a committed entry can wait to be applied before the node counts as
// replaying its log (Replay.Active). It is not zero, because a follower in a busy cluster is always
// a few milliseconds behind.
const replayLag = time.Second

// Replay describes how far the state machine of a node is behind its Raft log.
type Replay struct {
	// Active reports whether the node is replaying its log. That is the case until it has applied
	// all entries that it had when it started or won an election, and whenever an entry or snapshot
	// has been waiting for the state machine for over a second.
	Active bool
	// Waiting reports whether an active replay is blocked until a leader confirms that the
	// remaining entries are committed. The wait lasts for as long as there is no quorum.
	Waiting bool
	// Applied is the index of the last applied entry.
	Applied uint64
	// Target is the highest index that the node knows it must apply. It is at least Applied, and
	// may equal Applied while the node restores a snapshot.
	Target uint64
}

// Replay returns the progress of the state machine. It does not wait for the disk or for raft.
func (n *Node) Replay() Replay { return n.backlog.replay() }

func (b *backlog) replay() Replay {
	b.mu.Lock()
	defer b.mu.Unlock()
	applied, idle := b.machine.current(), len(b.tasks) == 0
	progress := Replay{Applied: applied, Target: max(applied, b.received, b.inherited)}
	if b.machine.stopped() != nil {
		return progress
	}
	starting := applied < b.inherited
	lagging := !idle && time.Since(b.tasks[0].queued) > replayLag
	progress.Active, progress.Waiting = starting || lagging, starting && idle
	return progress
}

// awaitReplay waits until the node is no longer replaying. It returns ctx.Err() if ctx ends first.
func (b *backlog) awaitReplay(ctx context.Context) error {
	for progress := b.replay(); progress.Active; progress = b.replay() {
		// Poll, because a replay can also end without the index advancing, for example if the node
		// halts.
		step, cancel := context.WithTimeout(ctx, watchInterval)
		_ = b.machine.wait(step, max(progress.Target, progress.Applied+1))
		cancel()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// inherit records the index of the last command in the log, which the node must apply before its
// replay counts as finished. It is called when the node starts or wins an election.
func (b *backlog) inherit(log *logStore, snapshotIndex uint64) {
	b.mu.Lock() // lock before searching, because raft may already be replacing the end of the log
	defer b.mu.Unlock()
	b.inherited = log.lastCommand(snapshotIndex).Index
}

// limitInherited records that the commands after index no longer have to be applied before the
// replay counts as finished, because a leader's entries or a snapshot have replaced them.
func (b *backlog) limitInherited(index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inherited = min(b.inherited, index)
}

// lastCommand returns the last command entry whose index is greater than after. It returns the zero
// value if there is none, or if the log cannot be read.
func (s *logStore) lastCommand(after uint64) (found raft.Log) {
	_ = withoutPanic(func() error { // a damaged log is reported when raft itself reads it
		index, err := s.LastIndex()
		for ; err == nil && index > after; index-- {
			var entry raft.Log
			if err = s.GetLog(index, &entry); err == nil && entry.Type == raft.LogCommand {
				found = entry
				break
			}
		}
		return err
	})
	return found
}
