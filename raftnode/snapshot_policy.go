package raftnode

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
	"rcd/internal/disk/room"
)

const (
	// snapshotLogBytes is the size of new log entries after which a snapshot is taken.
	snapshotLogBytes = 32 << 20
	// snapshotAge is the time after which a snapshot is taken if there are new entries. It limits
	// how stale a node's state is if the node starts without a leader, because it then has only the
	// state of its last snapshot.
	snapshotAge = time.Hour
	// snapshotApplyTime triggers a snapshot once applying the entries since the last snapshot has
	// taken this long, because a restart would have to spend that time again. The time is measured,
	// because neither the number nor the size of the entries predicts it.
	snapshotApplyTime = time.Second
	// snapshotPauseFactor sets the pause before a snapshot triggered by snapshotApplyTime, as a
	// multiple of the previous snapshot's duration. With 19, snapshots take 5% of the time.
	snapshotPauseFactor = 19
	// snapshotReplayFactor overrides snapshotPauseFactor: the pause ends early once applying the
	// new entries has taken this multiple of the previous snapshot's duration. Restoring a snapshot
	// takes two to three times as long as writing it, so the replay takes up to about twice as long
	// as the restore. It can take longer if the previous snapshot had to wait for the CPU or disk.
	snapshotReplayFactor = 4
	// snapshotFailurePause is how long snapshotApplyTime is ignored after a snapshot has failed.
	snapshotFailurePause = time.Minute
	// snapshotRefusedPause is the pause after raft has refused to start a snapshot.
	snapshotRefusedPause = 100 * time.Millisecond
)

// snapshotCosts compares the time that a restart would spend reapplying log entries with the time
// that writing a snapshot takes.
type snapshotCosts struct {
	mu       sync.Mutex    // guards the next fields
	applying time.Duration // total time spent applying entries since the node started
	covered  time.Duration // the value of applying when the newest snapshot was taken
	// The remaining fields are the completion time, duration and size of the last snapshot. They
	// are zero if this process has not written a snapshot.
	written time.Time
	took    time.Duration
	bytes   int64
}

// addApply records the time spent applying one entry.
func (c *snapshotCosts) addApply(took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applying += took
}

// applyTime returns the total time spent applying entries since the node started.
func (c *snapshotCosts) applyTime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.applying
}

// recordRestored records that the state was restored from a snapshot, so there is nothing to
// replay.
func (c *snapshotCosts) recordRestored() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covered = c.applying
}

// recordWritten records a new snapshot, how long it took to write, and its size. covers is the
// value that applyTime returned when the snapshot was taken.
func (c *snapshotCosts) recordWritten(covers, took time.Duration, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covered = max(c.covered, covers)
	c.written, c.took, c.bytes = time.Now(), took, bytes
}

// due reports whether a snapshot now would shorten a restart enough to be worth its cost. bytes is
// the size of the previous snapshot, as an estimate for the next.
func (c *snapshotCosts) due() (due bool, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	replay := c.applying - c.covered
	affordable := time.Since(c.written) >= snapshotPauseFactor*c.took || replay >= snapshotReplayFactor*c.took
	return replay >= snapshotApplyTime && affordable, c.bytes
}

// replayIsCostly reports whether to take a snapshot just so that a restart has fewer entries to
// reapply. It returns false if the snapshot might fill the disk, because a full disk would pause
// the node.
func (n *Node) replayIsCostly() bool {
	due, bytes := n.machine.costs.due()
	if !due {
		return false
	}
	disk, err := room.Stat(raftDir(n.config.Dir))
	// Allow for the state to have doubled. A snapshot needs three inodes: a directory and two
	// files.
	return err == nil && disk.Free.Covers(room.Space{Bytes: 2*bytes + lowDiskBytes, Files: 3})
}

// keepSnapshots takes a snapshot whenever applying the entries since the last snapshot has taken
// snapshotApplyTime, their size reaches snapshotLogBytes, or snapshotAge has passed. Raft itself
// takes a snapshot after snapshotThreshold entries, but does not check that until minutes after it
// starts. A node that restarted more often would replay a longer log each time, so keepSnapshots
// also takes the first snapshot that snapshotThreshold calls for.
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

// takeSnapshot writes a snapshot of all entries that raft has delivered, so it waits until they
// have been applied. It returns nil if there is nothing to write, and ctx.Err() if ctx ends first.
//
// Raft refuses to take a snapshot during a leadership transfer, or before it has delivered a
// committed membership change. Both conditions are brief, so takeSnapshot retries. Raft has no
// distinct error for a refusal, but a refusal is the only failure that occurs before the snapshot's
// files are created.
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
