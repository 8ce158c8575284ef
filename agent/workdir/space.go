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

	"rcd/internal/disk/room"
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
func (d *Dirs) promise(ctx context.Context, root string, need room.Space) (*promise, error) {
	for {
		if err := d.free(ctx, root, need); err != nil {
			return nil, err
		}
		if p := d.tryPromise(root, need); p != nil { // retry if another job took the space first
			return p, nil
		}
	}
}

// tryPromise reserves space without evicting anything. It returns nil if too little is free.
func (d *Dirs) tryPromise(root string, need room.Space) *promise {
	disk, err := d.Stat(root)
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
		d.forgetRecyclable(e.path)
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
	if why == causePurged {
		d.Log.Info("removed unfetched results that were older than keep_directories", "dir", e.path)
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
