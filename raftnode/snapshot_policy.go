package raftnode

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
	"rcd/internal/room"
)

const (
	// snapshotLogBytes is the size of new log entries after which a snapshot is taken.
	snapshotLogBytes = 32 << 20
	// snapshotAge is the time after which a snapshot is taken if there are new entries. A node that
	// starts without a leader has only the state of its last snapshot.
	snapshotAge = time.Hour
	// snapshotApplyTime is the time spent applying entries after which a snapshot is taken. A restart
	// would need that time again. Neither the number nor the size of the entries predicts it.
	snapshotApplyTime = time.Second
	// snapshotPauseFactor delays such a snapshot by this multiple of the previous one's duration, so
	// that snapshots take 5% of the time.
	snapshotPauseFactor = 19
	// snapshotReplayFactor ends that pause once the entries have taken this multiple of the same
	// duration. Restoring a snapshot takes two to three times as long as writing it, so a restart
	// then takes at most about three times as long as the restore alone.
	snapshotReplayFactor = 4
	// snapshotFailurePause delays such a snapshot after a failed one.
	snapshotFailurePause = time.Minute
	// snapshotRefusedPause is the pause after raft has refused to start a snapshot.
	snapshotRefusedPause = 100 * time.Millisecond
)

// snapshotCosts compares the cost of a replay with that of a snapshot.
type snapshotCosts struct {
	mu       sync.Mutex    // guards the next fields
	applying time.Duration // time spent applying entries since the start
	covered  time.Duration // the part of applying that the newest snapshot contains
	// The rest describes the last snapshot, and is zero if this process has written none.
	written time.Time
	took    time.Duration
	bytes   int64
}

// addApply records the time that an entry has taken.
func (c *snapshotCosts) addApply(took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applying += took
}

// applyTime returns the time spent applying entries since the start.
func (c *snapshotCosts) applyTime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.applying
}

// recordRestored records that the state is that of a stored snapshot.
func (c *snapshotCosts) recordRestored() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covered = c.applying
}

// recordWritten records a new snapshot. covers is the result of applyTime when it was taken.
func (c *snapshotCosts) recordWritten(covers, took time.Duration, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covered = max(c.covered, covers)
	c.written, c.took, c.bytes = time.Now(), took, bytes
}

// due reports whether a snapshot would save enough replay time, and estimates its size.
func (c *snapshotCosts) due() (due bool, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	replay := c.applying - c.covered
	affordable := time.Since(c.written) >= snapshotPauseFactor*c.took || replay >= snapshotReplayFactor*c.took
	return replay >= snapshotApplyTime && affordable, c.bytes
}

// replayIsCostly reports whether to take a snapshot only to shorten the next replay. That is not
// worth filling the disk, which would pause the node.
func (n *Node) replayIsCostly() bool {
	due, bytes := n.machine.costs.due()
	if !due {
		return false
	}
	disk, err := room.Stat(raftDir(n.config.Dir))
	// The state may have grown. A snapshot is a directory with two files.
	return err == nil && disk.Free.Covers(room.Space{Bytes: 2*bytes + lowDiskBytes, Files: 3})
}

// keepSnapshots takes a snapshot when the log since the last one exceeds snapshotApplyTime,
// snapshotLogBytes or snapshotAge. Raft itself checks the number of entries, but only minutes after
// the start. A node that restarts more often would replay more each time, so that its first
// snapshot is taken here.
func (n *Node) keepSnapshots(ctx context.Context) {
	r := n.running()
	last, written := time.Now(), n.store.written.Load()
	first := r.counter("last_snapshot_index") + snapshotThreshold
	var failed time.Time
	for clock.Tick(ctx, watchInterval) == nil && n.machine.stopped() == nil {
		long := n.machine.current() > first
		large := n.store.written.Load()-written >= snapshotLogBytes
		old := time.Since(last) >= snapshotAge
		costly := time.Since(failed) >= snapshotFailurePause && n.replayIsCostly()
		if !long && !large && !old && !costly {
			continue
		}
		last, written = time.Now(), n.store.written.Load()
		if long {
			first = math.MaxUint64
		}
		if n.machine.current() <= r.counter("last_snapshot_index") {
			continue
		}
		if err := n.takeSnapshot(ctx, r); err != nil && ctx.Err() == nil {
			failed = time.Now()
			n.logger.Warn("snapshot failed", "err", err)
		}
	}
}

// takeSnapshot writes a snapshot of all entries that raft has delivered, so it waits for a replay.
// It returns nil if there is nothing to write, and the error of ctx if that ends first.
//
// Raft refuses a snapshot during a transfer of leadership, and until it has delivered a committed
// membership change. Both pass quickly, so the request is repeated. A refusal has no error value of
// its own, but it is the only failure that precedes the creation of the snapshot's files.
func (n *Node) takeSnapshot(ctx context.Context, r *instance) error {
	for {
		created := n.snaps.created.Load()
		err := await(ctx, r.raft.Snapshot())
		switch {
		case err == nil, errors.Is(err, raft.ErrNothingNewToSnapshot):
			return nil
		case errors.Is(err, errAbandoned):
			return ctx.Err()
		case n.snaps.created.Load() != created, n.machine.stopped() != nil:
			return err
		}
		if err := clock.Sleep(ctx, snapshotRefusedPause); err != nil {
			return err
		}
	}
}
