package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
)

const (
	// snapshotCheckInterval is the interval at which a leader checks whether it can read its snapshots.
	snapshotCheckInterval = 5 * time.Second
	// unreadableAfter is how long a leader can fail to read the snapshot that a follower needs. It is enough to
	// write another one.
	unreadableAfter = 30 * time.Second
	// unreadableRetry is the pause after a snapshot that cannot be read. Raft would try again at once.
	unreadableRetry = time.Second
	// unreadableMemory is the time after the last failure at which no follower needs a snapshot any more. It
	// includes the time for reading one.
	unreadableMemory = 20 * time.Second
)

// snapshots records when the leader cannot read a snapshot. Then a follower whose log is too old gets nothing, and raft
// only logs that.
type snapshots struct {
	raft.SnapshotStore
	log     *logStore
	created atomic.Uint64 // number of calls of Create

	mu    sync.Mutex // guards the next fields
	since time.Time  // begin of the failures
	last  time.Time
	err   error // of the last one; nil: the last snapshot could be read
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.created.Add(1)
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, t)
}

// List implements raft.SnapshotStore. If the snapshots are deleted, raft does not get as far as Open.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	list, err := s.SnapshotStore.List()
	if len(list) > 0 {
		return list, err
	}
	if first, failed := s.log.FirstIndex(); failed == nil && first > 1 {
		s.record(cmp.Or(err, fmt.Errorf("there is no snapshot, but the log begins with entry %d", first)), time.Now())
		time.Sleep(unreadableRetry)
	}
	return list, err
}

// Open implements raft.SnapshotStore. An older snapshot is used if the newest one cannot be listed. It is of no use if
// the log does not continue it.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, data, err := s.SnapshotStore.Open(id)
	if err == nil {
		data = &openSnapshot{data, sync.OnceFunc(s.log.keepFrom(meta.Index))} // before the check, so that its result stays correct
		if first, failed := s.log.FirstIndex(); failed == nil && first > meta.Index+1 {
			err = fmt.Errorf("snapshot %s ends at entry %d, but the log begins with %d", id, meta.Index, first)
			_ = data.Close()
		}
	}
	s.record(err, time.Now())
	if err != nil {
		time.Sleep(unreadableRetry)
		return nil, nil, err
	}
	return meta, data, nil
}

// removeUnfinished deletes the snapshots that a killed process has not finished. Raft ignores them, and they can be large.
func removeUnfinished(dir string) error {
	dirs, err := filepath.Glob(filepath.Join(raftDir(dir), "snapshots", "*.tmp"))
	for _, unfinished := range dirs {
		err = errors.Join(err, os.RemoveAll(unfinished))
	}
	return err
}

// openSnapshot is a snapshot that a follower receives, or that this node restores.
type openSnapshot struct {
	io.ReadCloser
	done func()
}

func (s *openSnapshot) Close() error {
	s.done()
	return s.ReadCloser.Close()
}

func (s *snapshots) record(err error, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil || now.Sub(s.last) > unreadableMemory {
		s.since = now
	}
	s.last, s.err = now, err
}

// unreadable returns since when the snapshots cannot be read, and the last error, or nil if no follower needs one.
func (s *snapshots) unreadable(now time.Time) (time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) > unreadableMemory {
		return time.Time{}, nil
	}
	return s.since, s.err
}

// repairSnapshots writes a new snapshot if this leader cannot read the one that a follower needs. If that does not help,
// it transfers leadership to a node that may have a better one.
func (n *Node) repairSnapshots(ctx context.Context) {
	r := n.running()
	var gaveUp time.Time
	for clock.Sleep(ctx, snapshotCheckInterval) == nil {
		since, err := n.snaps.unreadable(time.Now())
		switch {
		case err == nil || r.raft.State() != raft.Leader:
		case time.Since(since) < unreadableAfter:
			n.logger.Warn("a follower needs a snapshot that cannot be read; writing a new one", "err", err)
			if err := n.takeSnapshot(ctx, r); err != nil && ctx.Err() == nil {
				n.logger.Warn("snapshot failed", "err", err)
			}
		case gaveUp.IsZero() || time.Since(gaveUp) >= giveUpPause:
			gaveUp = time.Now()
			reason := fmt.Sprintf("it could not bring another controller up to date: %v", err)
			n.logger.Error("transferring leadership", "reason", reason)
			r.gaveUp.Store(&GivenUp{At: gaveUp, Reason: reason})
			if err := r.transfer(ctx); err != nil {
				n.logger.Warn("failed to transfer leadership", "err", err)
			}
		}
	}
}
