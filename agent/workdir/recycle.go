package workdir

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/clock"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/unpack"
)

// A --mirror job that received generated files is stripped when it ends, and the project's next job
// usually needs the same files. Recycling moves the inputs that the job has not touched into a draft
// instead of deleting them. recycle_move.go decides which files those are.

const (
	// minRecycledBytes is the size from which a project is recycled even if it has few files.
	minRecycledBytes = 64 << 20
	// moveCost is the time that recycling takes for each file, as a number of bytes copied.
	moveCost = 32 << 10
	// transitWait is how long a job waits for the previous job's download to end, and for the leader
	// to confirm that its directory is not needed. After rc has exited, that takes a few round trips.
	transitWait  = 250 * time.Millisecond
	transitPause = 5 * time.Millisecond
	// recycleWait is how long a job waits for other cleanup, which may be recycling for it.
	recycleWait = 2 * time.Second
)

// tracksChanges reports whether dir's file system updates a file's ctime for every change. tmpfs,
// for one, misses writes through mmap. Add a type only if the tests of recycling run on it.
func tracksChanges(dir string) bool {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return false
	}
	return disk.Type == unix.EXT4_SUPER_MAGIC || disk.Type == unix.XFS_SUPER_MAGIC
}

// noteRecyclable records whether the inputs of a new directory may be recycled. The record is only
// in memory, so files from before a reboot never are. The caller holds d.names.
func (p *plan) noteRecyclable(dir string) {
	d := p.dirs
	key, mirrors := d.draftKeyOf(p.job)
	_, onlySubmit := p.onlySubmit()
	eligible := mirrors && p.job.Mirror.Outputs && onlySubmit && d.isWorthRecycling(p.size) && d.tracksChanges(key.root)
	if !eligible {
		d.forgetRecyclable(dir)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recyclable[dir] = key
}

func (d *Dirs) isWorthRecycling(size room.Space) bool {
	return size.Files >= d.minDraftFiles || size.Bytes >= minRecycledBytes
}

// forgetRecyclable drops the record of noteRecyclable.
func (d *Dirs) forgetRecyclable(dir string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.recyclable, dir)
}

// recyclableFor returns the recyclable directories in which no job runs, the latest first.
func (d *Dirs) recyclableFor(key draftKey) []entry {
	d.mu.Lock()
	all := maps.Clone(d.recyclable)
	d.mu.Unlock()
	maps.DeleteFunc(all, func(_ string, k draftKey) bool { return k != key })
	dirs := slices.DeleteFunc(d.entriesAt(slices.Collect(maps.Keys(all))), func(e entry) bool { return d.Runs(e.job) })
	slices.SortFunc(dirs, func(a, b entry) int { return b.ended.Compare(a.ended) })
	return dirs
}

// takeRecycled returns a draft of recycled inputs, or nil. If Sweep, which runs only every few
// seconds, has not made one, it recycles a directory itself. It does not if a job of this size
// starts sooner from an extracted draft. The caller must release the draft.
func (d *Dirs) takeRecycled(ctx context.Context, key draftKey, size room.Space) *draft {
	matches := func(s *draft) bool { return s.key == key && s.recycled }
	if s := d.detachDraft(matches); s != nil {
		return s
	}
	d.mu.Lock()
	extractedIsFaster := d.hasDraft(key) && size.Bytes < size.Files*moveCost
	d.mu.Unlock()
	if !extractedIsFaster && d.awaitRecyclable(ctx, key) {
		if s := d.recycleLatest(ctx, key); s != nil {
			return s
		}
	}
	return d.detachDraft(matches) // Sweep may have added one meanwhile
}

// recycleLatest recycles the directory of a project's latest finished job, or returns nil.
func (d *Dirs) recycleLatest(ctx context.Context, key draftKey) *draft {
	waiting, cancel := context.WithTimeout(ctx, recycleWait)
	defer cancel()
	// Sweep keeps the lock after it has made a draft, so stop waiting as soon as there is one.
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for clock.Sleep(waiting, transitPause) == nil {
			if d.hasRecycled(key) {
				cancel()
			}
		}
	})
	unlock, err := d.lockRemoval(waiting)
	cancel()
	watcher.Wait()
	if err != nil {
		return nil
	}
	defer unlock()
	for _, e := range d.recyclableFor(key) {
		if s := d.recycleNow(ctx, e); s != nil {
			return s
		}
	}
	return nil
}

func (d *Dirs) hasRecycled(key draftKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.drafts, func(s *draft) bool { return s.key == key && s.recycled })
}

// awaitRecyclable reports whether a project has a recyclable directory that is not needed. It waits
// up to transitWait for one that is about to be released.
func (d *Dirs) awaitRecyclable(ctx context.Context, key draftKey) bool {
	for begun := time.Now(); ; {
		dirs := d.recyclableFor(key)
		inTransit := slices.ContainsFunc(dirs, d.isInTransit) // check first, so that no release is missed
		if slices.ContainsFunc(dirs, func(e entry) bool { return !d.needed(e) }) {
			return true
		}
		if !inTransit || time.Since(begun) > d.transitWait || clock.Sleep(ctx, transitPause) != nil {
			return false
		}
	}
}

// recycleNow begins to strip a directory that Sweep would strip, and returns its draft or nil. It
// leaves the deletions to Sweep, which first reclaims the job's environment. The caller holds
// d.removing.
func (d *Dirs) recycleNow(ctx context.Context, e entry) *draft {
	if !d.informed() || !d.hasDuplicateInputs(ctx, e) {
		return nil
	}
	_, root, _ := d.beginStrip(e, causeExpired, keepWritten) // Sweep reports an error
	if root == nil {
		return nil
	}
	_ = root.Close() // nothing was written through it
	defer d.forget(e.path)
	defer d.restoreEnd(e)
	defer d.forgetRecyclable(e.path)
	return d.recycle(ctx, e)
}

// recycle moves the untouched inputs of a directory into a new draft. It returns nil if the
// directory is not recyclable, or after a failure, which only costs the next job time. The caller
// holds d.removing, has called beginStrip, and must register or release the draft.
func (d *Dirs) recycle(ctx context.Context, e entry) *draft {
	d.mu.Lock()
	key, ok := d.recyclable[e.path]
	d.mu.Unlock()
	if !ok {
		return nil
	}
	s := &draft{key: key, recycled: true, created: time.Now(), done: make(chan struct{})}
	close(s.done)
	s.path, s.release = d.temporary(e.path)
	if err := d.moveInputs(ctx, e, s); err != nil {
		d.Log.Debug("failed to keep a job's inputs for the project's next job", "dir", e.path, "err", err)
		s.remove()
		return nil
	}
	return s
}

// moveInputs fills a draft from a directory. It stops early if the directory comes into use.
func (d *Dirs) moveInputs(ctx context.Context, e entry, s *draft) error {
	submit := d.cachedSubmit(e.path)
	base, closeBase, err := d.openBaseline(ctx, e.path)
	if err != nil {
		return err
	}
	defer closeBase()
	if _, hasCtimes := base.(*baselineReader); !hasCtimes {
		return errors.New("the directory has no baseline")
	}
	if err := os.Mkdir(s.path, 0o700); err != nil {
		return err
	}
	m := &mover{base: base, more: func() bool { return !d.InUse(e.job) && !d.isPinned(e.path) }}
	if err := m.moveAll(ctx, e.path, s.path); err != nil {
		return err
	}
	if !d.isWorthRecycling(m.size) { // an extracted draft would be faster
		return errors.New("too few inputs are untouched")
	}
	if s.files, err = unpack.DraftOf(ctx, submit, s.path, m.paths); err != nil {
		return err
	}
	s.stamps = m.stamps
	return seal(s.path)
}
