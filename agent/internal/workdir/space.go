package workdir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/internal/room"
	"rcd/model"
)

// checkEvery is the number of bytes extracted between checks of free space, which running jobs also
// consume.
const checkEvery = 1 << 20

// disk returns the state of dir's disk, with reserved space counted as used.
func (d *Dirs) disk(dir string) (room.Disk, error) {
	disk, err := d.Stat(dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	disk.Free = disk.Free.Minus(d.promised[disk.Device])
	return disk, err
}

// promise is a disk space reservation, used by one goroutine.
type promise struct {
	dirs      *Dirs
	disk      room.Disk
	left      room.Space
	unchecked int64
}

// promise reserves space on root's disk until it is used or released, evicting files if necessary.
func (d *Dirs) promise(ctx context.Context, root string, need room.Space, c Claim) (*promise, error) {
	for {
		keep, err := d.free(ctx, root, need, c)
		if err != nil {
			return nil, err
		}
		if p := d.tryPromise(root, need, keep); p != nil { // retry if another job took the space first
			return p, nil
		}
	}
}

// tryPromise reserves space without evicting anything. It returns nil if too little is free.
func (d *Dirs) tryPromise(root string, need, keep room.Space) *promise {
	disk, err := d.Stat(root)
	disk = disk.Keeping(keep)
	d.mu.Lock()
	defer d.mu.Unlock()
	total := d.promised[disk.Device].Plus(need)
	if err != nil || disk.Check(total) != nil {
		return nil
	}
	d.promised[disk.Device] = total
	return &promise{dirs: d, disk: disk, left: need}
}

// use deducts written bytes from the reservation. It fails if free space has fallen below the
// disk's reserve.
func (p *promise) use(bytes int64) error {
	if p.unchecked += bytes; p.unchecked < checkEvery {
		return nil
	}
	p.giveBack(room.Space{Bytes: min(p.unchecked, p.left.Bytes)})
	p.unchecked = 0
	if disk, err := p.dirs.Stat(p.disk.Dir); err == nil && !disk.Available().Covers(room.Space{}) {
		return disk.Check(p.left)
	}
	return nil
}

func (p *promise) release() { p.giveBack(p.left) }

func (p *promise) giveBack(s room.Space) {
	p.left = p.left.Minus(s)
	p.dirs.mu.Lock()
	defer p.dirs.mu.Unlock()
	p.dirs.promised[p.disk.Device] = p.dirs.promised[p.disk.Device].Minus(s)
}

// lockRemoval acquires d.removing, which serializes eviction and directory removal.
func (d *Dirs) lockRemoval(ctx context.Context) (unlock func(), err error) {
	select {
	case d.removing <- struct{}{}:
		return func() { <-d.removing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// entry is the directory of a job.
type entry struct {
	path string
	job  uint64 // 0 if the directory was set aside
	// modified is the directory's mtime. ended is when that mtime was set, on the monotonic clock.
	modified, ended time.Time
}

// list returns the directories of jobs below a root.
func (d *Dirs) list(root string) (all []entry) {
	files, _ := os.ReadDir(root) // the root may not exist yet
	for _, file := range files {
		job, ok := model.ParseJobID(file.Name())
		if !ok && !strings.HasPrefix(file.Name(), oldPrefix) {
			continue
		}
		if info, err := file.Info(); err == nil {
			all = append(all, d.entryOf(filepath.Join(root, file.Name()), job, info))
		}
	}
	return all
}

// idle reports whether a directory is not needed, and no job has ended in it since it was listed.
// The caller holds d.names.
func (d *Dirs) idle(e entry) bool {
	if d.needed(e) {
		return false
	}
	info, err := os.Lstat(e.path) // must follow needed, because a job that ends updates the mtime
	return err == nil && info.ModTime().Equal(e.modified)
}

// remove removes a directory if it is idle, and leaves a tombstone. The caller holds d.removing.
func (d *Dirs) remove(e entry, why cause) bool {
	temp, release := d.temporary(e.path)
	defer release()
	var err error
	d.names.Lock()
	// Check and rename under the lock, so that no job starts here. The slow deletion comes later.
	idle, o := d.idle(e), readOrigin(e.path)
	if idle {
		if err = os.Rename(e.path, temp); err != nil { // even a rename can fail on a full disk
			err = removeAll(e.path)
		}
		_ = os.Remove(originFile(e.path)) // the origin file may not exist
		removeRecords(e.path)
	}
	d.names.Unlock()
	if !idle {
		return false
	}
	d.forget(e.path)
	t := tombstone{Table: d.Table(), Job: e.job, At: time.Now().UTC().Truncate(time.Second), Cause: why}
	t.Cluster = cmp.Or(o.Cluster, t.Cluster)
	if o.Unstarted {
		t.Cause = causeUnstarted
	}
	recorded := e.job == 0 || d.addTombstone(t) == nil // record first, because deleting can be slow
	if err = errors.Join(err, removeAll(temp)); err != nil {
		d.Log.Warn("failed to remove the files of a job", "dir", e.path, "err", err)
	}
	if !recorded { // retry now that space has been freed
		if err := d.addTombstone(t); err != nil {
			d.Log.Warn("failed to record the removal of the files of a job", "dir", e.path, "err", err)
		}
	}
	if why == causeFull || why == causeRoom {
		d.Log.Warn("removed results that only this host had, because its disk is full", "dir", e.path)
	} else if why != causeExpired {
		d.Log.Info("removed the files of a job to free space", "dir", e.path, "cause", why)
	}
	return err == nil
}

// removeAll is like os.RemoveAll, but also removes read-only and unreadable directories. It never
// follows a symlink out of dir.
func removeAll(dir string) error {
	if err := os.RemoveAll(dir); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	_ = os.Chmod(dir, 0o700) // the final RemoveAll reports any failure
	if root, err := os.OpenRoot(dir); err == nil {
		permit(root)
		_ = root.Close()
	}
	return os.RemoveAll(dir)
}

// permit gives the owner all permissions for the directories below root.
func permit(root *os.Root) {
	files, _ := fs.ReadDir(root.FS(), ".")
	for _, file := range files {
		if !file.IsDir() || root.Chmod(file.Name(), 0o700) != nil {
			continue
		}
		if below, err := root.OpenRoot(file.Name()); err == nil {
			permit(below)
			_ = below.Close()
		}
	}
}

// removeLeftovers removes the temporary files below a root that are no longer in use.
func (d *Dirs) removeLeftovers(ctx context.Context, root string) {
	files, _ := os.ReadDir(root) // the root may not exist yet
	for _, file := range files {
		if path := filepath.Join(root, file.Name()); ctx.Err() == nil && d.isLeftover(path) {
			if err := removeAll(path); err != nil {
				d.Log.Warn("failed to remove temporary files", "dir", path, "err", err)
			}
		}
	}
}

func (d *Dirs) isLeftover(path string) bool {
	for _, prefix := range [...]string{requestPrefix, pipePrefix, pushRequestsPrefix, pushResponsesPrefix} {
		if id, ok := strings.CutPrefix(filepath.Base(path), prefix); ok {
			job, _ := model.ParseJobID(id)
			return !d.InUse(job)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.HasPrefix(filepath.Base(path), tempPrefix) && !d.busy[path]
}

// Sweep performs periodic cleanup, and can take minutes. It removes the unprotected directories of
// jobs that ended before the given time, superseded directories, temporary files, and old bundles
// and environments. It also strips duplicated inputs and syncs the directories of retryable jobs.
func (d *Dirs) Sweep(ctx context.Context, before time.Time) {
	if err := d.syncForRetries(); err != nil {
		d.Log.Warn("failed to sync the files of jobs", "err", err)
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return
	}
	defer unlock()
	d.removeDrafts((*draft).isExpired)
	r := &relief{Dirs: d}
	for _, root := range d.Roots() {
		// Reclaim the environment clones of finished jobs for reuse first. The loop below strips
		// job directories down to their results, which would delete the clones.
		eachStore([]string{root}, d.recycleClones)
		d.removeLeftovers(ctx, root)
		d.removeStaged(root, func(stopped time.Time) bool { return time.Since(stopped) > stageRetention })
		for _, e := range d.list(root) {
			if ctx.Err() != nil || !d.informed() {
				break
			}
			if _, superseded := d.listedAs(e.path); superseded {
				d.remove(e, causeReplaced)
			} else if e.ended.Before(before) && !isProtected(e) {
				r.expire(ctx, e)
			} else if d.hasDuplicateInputs(ctx, e) {
				d.strip(ctx, e, causeExpired)
			}
		}
	}
	d.sweepStores(ctx)
	d.saveAges()
	if err := d.cache.Sweep(ctx); err != nil {
		d.Log.Warn("failed to clean the cache of bundles", "err", err)
	}
}

// hasDuplicateInputs reports whether an unneeded directory still contains inputs that every later
// job would duplicate: a service's files, or generated files sent by --mirror.
func (d *Dirs) hasDuplicateInputs(ctx context.Context, e entry) bool {
	o := readOrigin(e.path)
	duplicatedPerJob := o.Serves || o.Outputs
	if !duplicatedPerJob || d.needed(e) {
		return false
	}
	if o.Stripped.IsZero() {
		return true
	}
	return o.Outputs && d.measure(ctx, e).inputs // a fetch may have interrupted the stripping
}

// expire removes an expired directory once the controllers have responded to its release. They may
// retain the results for longer, and must know that their copy is the last.
func (r *relief) expire(ctx context.Context, e entry) {
	if r.needed(e) {
		return
	}
	if err := r.confirm(ctx, e); err == nil || errors.Is(err, ErrNotStored) {
		r.remove(e, causeExpired)
	}
}

// ExpireInputs deletes the inputs of jobs that ended before the given time. It can take minutes.
func (d *Dirs) ExpireInputs(ctx context.Context, before time.Time) {
	for _, root := range d.Roots() {
		for _, e := range d.list(root) {
			if e.ended.Before(before) && d.informed() && !d.needed(e) {
				d.expireInputsOf(ctx, e)
			}
		}
	}
}

func (d *Dirs) expireInputsOf(ctx context.Context, e entry) {
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return
	}
	defer unlock()
	if u := d.measure(ctx, e); u.unstarted {
		d.remove(e, causeExpired)
	} else if u.inputs {
		d.strip(ctx, e, causeExpired)
	}
}
