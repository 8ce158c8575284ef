package raftnode

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
)

const (
	// watchInterval is the interval at which a node checks itself.
	watchInterval = 250 * time.Millisecond
	// diskSteady is how long a disk must not have caused a pause before diskTimeout applies again. Until then it
	// is twice as long, so that disks that are slow now and then do not move leadership in a circle.
	diskSteady = 10 * time.Minute
	// idleCheck is the time without a write after which a node checks its disk, so that operators learn of a failure
	// before a request needs the disk. More writes would wear out disks.
	idleCheck = 30 * time.Second
	// idleTouch is the same for a leader, whose disk every request needs. In between, it writes only one byte. On
	// ext4, that writes 4 KB, or 90 MB in a day, and a complete check 76 KB.
	idleTouch = 4 * time.Second
	// pauseHeartbeats is the minimum length of a pause in heartbeat timeouts. It is enough for an election.
	pauseHeartbeats = 8

	// stuckAfter is how long entries can wait without any being committed.
	stuckAfter = 10 * time.Second
	// giveUpPause is how long a node that gave up leadership because it was stuck keeps it the next time. If the
	// others have the same problem, leadership must not move in a circle.
	giveUpPause = 5 * time.Minute

	// supportInterval is the interval at which the others are asked whether they can continue alone, and
	// supportTimeout is the timeout of a request. It includes a write to their disk.
	supportInterval = time.Second
	supportTimeout  = time.Second

	// epochTimeout is how long raft can lead without an epoch before a new election.
	epochTimeout = time.Second
)

// GivenUp is the last time that this node gave up leadership because of a failure.
type GivenUp struct {
	At     time.Time
	Reason string
}

// Health is what prevents a node from doing its part in the cluster.
type Health struct {
	// Disk is why raft has waited for the disk for 3 s or more, since DiskSince; nil if it has not.
	Disk      error
	DiskSince time.Time
	// OnReserve: the disk is full, and the node still writes entries into the room in its log. See Node.DiskFull.
	OnReserve bool
	// Snapshot is why this leader cannot read the snapshot that a follower needs, since SnapshotSince; nil if it can.
	Snapshot      error
	SnapshotSince time.Time
	// SlowWrite is the least time that a write takes, if the disk is slow; otherwise 0.
	SlowWrite time.Duration
	// LogWrite is how long the latest write of an entry, term or vote took, or how long a disk access
	// has been waiting, if that is longer.
	LogWrite time.Duration
	// Paused: the others continue without this node.
	Paused bool
	GivenUp
}

// Health returns the condition of the node.
func (n *Node) Health() Health {
	var h Health
	h.DiskSince, h.Disk = n.disk.failure(time.Now(), diskTimeout)
	h.OnReserve = isFull(h.Disk) && n.store.reserve.inUse() && !n.store.reserve.failed.Load()
	n.disk.update(func() { h.SlowWrite, h.LogWrite = n.disk.slow.delay(), n.disk.logWrite })
	h.LogWrite = max(h.LogWrite, time.Since(h.DiskSince))
	if r := n.running(); r != nil {
		h.Paused = r.transport.streams.pausing() != nil
		if r.raft.State() == raft.Leader {
			h.SnapshotSince, h.Snapshot = n.snaps.unreadable(time.Now())
		}
		if last := r.gaveUp.Load(); last != nil {
			h.GivenUp = *last
		}
	}
	return h
}

// watchdog stops the raft traffic of this node while it cannot do its part, so that the others elect a leader, or
// continue without this follower. They would not notice it otherwise, because raft's heartbeats need no disk. It does
// so only if the others are a majority and can write: a silent node would not help a cluster that needs it.
type watchdog struct {
	node     *Node
	instance *instance

	// These fields are used by run only.
	minPause  time.Time // the earliest end of the current pause
	diskPause time.Time // the last time in a pause at which the disk did not work
	asked     time.Time // last use of othersCanContinue
	commit    uint64    // last commit index
	committed time.Time // the last time at which it changed or no entry waited
	epoch     time.Time // the last time at which raft did not lead without an epoch
	gaveUp    time.Time // the last pause because the node was stuck
	checked   time.Time // the last complete check of an idle disk

	checkingLow atomic.Bool // see checkLowDisk
}

func (w *watchdog) run(ctx context.Context) {
	w.committed, w.epoch = time.Now(), time.Now()
	for clock.Tick(ctx, watchInterval) == nil && w.instance.ending.Err() == nil {
		w.check(ctx, time.Now())
	}
}

func (w *watchdog) check(ctx context.Context, now time.Time) {
	n, streams := w.node, w.instance.transport.streams
	limit := diskTimeout
	if !w.diskPause.IsZero() && now.Sub(w.diskPause) < diskSteady {
		limit *= 2
	}
	stuck, lost := w.stuck(now), w.withoutEpoch(now)
	w.checkLowDisk(now)
	if streams.pausing() != nil {
		if _, err := n.disk.failure(now, diskTimeout); err != nil {
			w.diskPause = now
		} else if now.After(w.minPause) {
			n.logger.Info("this controller takes part in the cluster again")
			streams.resume()
		}
		return
	}
	if _, err := n.disk.failure(now, limit); err != nil {
		if w.pause(ctx, now, err.Error()) {
			w.diskPause = now
		}
		return
	}
	if stuck && (w.gaveUp.IsZero() || now.Sub(w.gaveUp) >= giveUpPause) {
		if w.pause(ctx, now, fmt.Sprintf("it could not commit pending changes for %v", stuckAfter)) {
			w.gaveUp = now
		}
		return
	}
	if lost {
		w.beginEpoch(ctx)
	}
	w.checkIdleDisk(now)
}

// pause stops the traffic if the others can continue without this node, and reports whether they can.
func (w *watchdog) pause(ctx context.Context, now time.Time, reason string) bool {
	if now.Sub(w.asked) < supportInterval {
		return false
	}
	w.asked = now
	if !w.othersCanContinue(ctx) {
		return false
	}
	r := w.instance
	led := r.raft.State() == raft.Leader
	w.node.logger.Error("this controller does not take part in the cluster for now, so that the others continue without it", "reason", reason, "leader", led)
	r.transport.streams.pause()
	w.minPause = time.Now().Add(pauseHeartbeats * r.config.heartbeat())
	if led {
		r.gaveUp.Store(&GivenUp{At: now, Reason: reason})
		r.lead.suspend()
	}
	return true
}

// othersCanContinue reports whether the other voters that can write to their disks are a majority. Builds without opDisk
// do not count.
func (w *watchdog) othersCanContinue(ctx context.Context) bool {
	others, voters := w.instance.otherVoters()
	needed := voters/2 + 1
	if len(others) < needed {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, supportTimeout)
	defer cancel()
	answers := make(chan error, len(others))
	for _, id := range others {
		w.node.life.wait.Go(func() {
			_, err := w.node.probes.ask(ctx, id, probeRequest{Op: opDisk})
			answers <- err
		})
	}
	for range others {
		if err := <-answers; err != nil {
			w.node.logger.Debug("a controller cannot continue without this one", "err", err)
		} else if needed--; needed == 0 {
			return true
		}
	}
	return false
}

// canSupport responds to opDisk. It returns why others must not rely on this node, or nil.
func (n *Node) canSupport(ctx context.Context, r *instance) error {
	if err := n.serving(); err != nil {
		return err
	}
	if r.transport.streams.pausing() != nil {
		return errPaused
	}
	if _, err := n.disk.failure(time.Now(), supportTimeout); err != nil {
		return err
	}
	return n.disk.check(ctx)
}

// stuck reports whether this node leads, and no entry was committed for stuckAfter although some waited, or
// although the epoch could not begin: raft can reject all entries after a failed transfer of leadership.
func (w *watchdog) stuck(now time.Time) bool {
	r := w.instance.raft
	last, commit := r.LastIndex(), r.CommitIndex()
	waiting := commit < last || w.instance.lead.barred()
	if r.State() != raft.Leader || !waiting || commit != w.commit {
		w.commit, w.committed = commit, now
	}
	return now.Sub(w.committed) >= stuckAfter
}

// withoutEpoch reports whether raft has led for epochTimeout without an epoch. This happens if the others have elected
// no leader during a pause.
func (w *watchdog) withoutEpoch(now time.Time) bool {
	if r := w.instance; r.raft.State() != raft.Leader || !r.lead.suspended() {
		w.epoch = now
	}
	return now.Sub(w.epoch) >= epochTimeout
}

// beginEpoch starts an election, because the duties of the leader run once in each epoch.
func (w *watchdog) beginEpoch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, epochTimeout)
	defer cancel()
	if err := w.instance.transport.timeoutNow(ctx); err != nil {
		w.node.logger.Warn("election not started", "err", err)
	}
}

// checkIdleDisk writes to the disk of an idle node.
func (w *watchdog) checkIdleDisk(now time.Time) {
	n, r := w.node, w.instance
	limit, write := idleCheck, writeAndRemove
	// A follower rechecks soon after a slow write, so that its alarm starts and ends promptly.
	if r.raft.State() == raft.Leader || n.disk.lastWriteWasSlow() {
		limit = idleTouch
	}
	if n.disk.unused(now) < limit {
		return
	}
	if now.Sub(w.checked) < idleCheck {
		write = overwrite
	} else {
		w.checked = now
	}
	n.life.wait.Go(func() {
		_ = n.disk.finish(r.ending, writeAccess, func() error { return n.checkWithRoom(r.ending, write) })
	})
}
