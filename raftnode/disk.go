package raftnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"rcd/internal/clock"
	"rcd/internal/defect/slowdisk"
)

const (
	// diskTimeout is the time after which a disk does not respond. Syncing a busy disk can take a second.
	diskTimeout = 3 * time.Second
	// diskRetry is the pause after a failed access. After it, a node continues as soon as there is space.
	diskRetry = 500 * time.Millisecond
	// diskCheckBytes is the size of the file that a check writes: about the space that bbolt needs for an
	// entry.
	diskCheckBytes = 64 << 10
	// A disk is slow if slowWrites writes in a row, over slowFor or more, have each taken slowWrite. A short job
	// needs three writes, and a hard disk about 20 ms for each.
	slowWrite  = 400 * time.Millisecond
	slowWrites = 3
	slowFor    = 5 * time.Second
)

// disk is the disk with the log of a node. A disk that is full, read-only or broken has the same effect as one that
// does not respond: an access does not end. An access to a disk that hangs cannot be cancelled, so only the goroutine
// that needs its result waits for it.
type disk struct {
	dir string
	// access runs an access; tests replace it.
	access func(op func() error) error
	// hasRoom reports whether the log can grow although a new file cannot.
	hasRoom func() bool

	mu      sync.Mutex               // guards the next fields and the errors of pending accesses
	running *diskWrite               // the check in progress, or nil
	pending map[*diskAccess]struct{} // accesses of raft that have not succeeded yet
	written time.Time                // end of the last write that succeeded
	slow    slowSeries
	// logWrite is how long raft's latest successful write took. Disk health checks do not count,
	// because they need fewer syncs.
	logWrite time.Duration
}

func newDisk(dir string, run func(op func() error) error) *disk {
	if run == nil {
		run = func(op func() error) error { return op() }
	}
	return &disk{dir: dir, access: run, hasRoom: func() bool { return false }, pending: map[*diskAccess]struct{}{}, written: time.Now()}
}

// diskAccess is an access of raft in progress.
type diskAccess struct {
	began time.Time
	err   error // of the last try; nil during the first one
}

// diskWrite is a check in progress.
type diskWrite struct {
	began time.Time
	done  chan struct{} // closed at the end
	err   error         // valid after done
}

// errHangs: a check has taken more than diskTimeout.
var errHangs = errors.New("has not responded")

// CheckDisk writes a small file next to the log. It returns an error if that fails or takes more than 3 s, or
// the error of ctx.
func (n *Node) CheckDisk(ctx context.Context) error { return n.disk.check(ctx) }

func (d *disk) check(ctx context.Context) error { return d.try(ctx, writeAndRemove) }

func (d *disk) try(ctx context.Context, write func(path string) error) error {
	w := d.start(write)
	timer := time.NewTimer(diskTimeout - time.Since(w.began))
	defer timer.Stop()
	select {
	case <-w.done:
		return w.err
	case <-timer.C:
		return fmt.Errorf("%s %w for %v", d.dir, errHangs, time.Since(w.began).Round(time.Second))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// start returns the check in progress, or starts one.
func (d *disk) start(write func(path string) error) *diskWrite {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running != nil {
		return d.running
	}
	w := &diskWrite{began: time.Now(), done: make(chan struct{})}
	d.running = w
	go func() {
		slowdisk.Wait(d.dir, 1)
		w.err = d.access(func() error { return write(filepath.Join(d.dir, "disk-check")) })
		d.mu.Lock()
		defer d.mu.Unlock()
		d.running = nil
		close(w.done)
	}()
	return w
}

// writeAndRemove writes a new file, syncs it and removes it.
func writeAndRemove(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.Write(make([]byte, diskCheckBytes)); err == nil {
		err = file.Sync()
	}
	_ = file.Close()
	if removed := os.Remove(path); err == nil {
		err = removed
	}
	return err
}

// overwrite writes one byte in place and syncs it. The file stays, so that the next call allocates nothing.
func overwrite(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.Write([]byte{0}); err != nil {
		return err
	}
	return file.Sync()
}

type accessKind int

const (
	readAccess accessKind = iota
	writeAccess
)

// finish repeats op until it succeeds, or until ctx ends: then it returns the error of the last try. That an entry or
// a key does not exist is not a failure of the disk, and is returned at once.
func (d *disk) finish(ctx context.Context, kind accessKind, op func() error) (err error) {
	a := &diskAccess{began: time.Now()}
	d.update(func() { d.pending[a] = struct{}{} })
	defer d.update(func() {
		delete(d.pending, a)
		if kind == writeAccess && err == nil {
			d.written = time.Now()
			d.slow.add(a.began, d.written)
		}
	})
	for {
		err = op()
		if err == nil || missing(err) {
			return err
		}
		// bbolt reads the complete file after a failed write. Therefore, try a small file first.
		for failed := err; failed != nil; failed = d.check(ctx) {
			d.update(func() { a.err = failed })
			if clock.Sleep(ctx, diskRetry) != nil {
				return err
			}
			if isFull(failed) && d.hasRoom() {
				break
			}
		}
	}
}

// missing reports whether err means that there is no such entry or key.
func missing(err error) bool {
	return errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, raftboltdb.ErrKeyNotFound)
}

// update changes the fields that mu guards.
func (d *disk) update(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// failure returns why an access of raft has waited for at least limit, and since when. The error is nil if none has.
func (d *disk) failure(now time.Time, limit time.Duration) (since time.Time, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	since = now
	for a := range d.pending {
		if a.began.Before(since) {
			since, err = a.began, a.err
		}
	}
	switch {
	case now.Sub(since) < limit:
		return since, nil
	case err == nil || errors.Is(err, errHangs):
		return since, fmt.Errorf("%s does not respond", d.dir)
	}
	return since, err
}

// unused returns the time since the last write that succeeded, or 0 if an access is in progress.
func (d *disk) unused(now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.pending) > 0 {
		return 0
	}
	return now.Sub(d.written)
}

func (d *disk) lastWriteWasSlow() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.slow.count > 0
}

// slowSeries describes the latest writes, as far back as each was slow.
type slowSeries struct {
	count      int
	from, till time.Time
	fastest    time.Duration
}

func (s *slowSeries) add(began, ended time.Time) {
	switch took := ended.Sub(began); {
	case took < slowWrite:
		*s = slowSeries{}
	case s.count == 0:
		*s = slowSeries{count: 1, from: began, till: ended, fastest: took}
	default:
		s.count++
		s.till, s.fastest = ended, min(s.fastest, took)
	}
}

// delay returns the least time that a write takes if the disk is slow, and otherwise 0.
func (s *slowSeries) delay() time.Duration {
	if s.count < slowWrites || s.till.Sub(s.from) < slowFor {
		return 0
	}
	return s.fastest
}
