package workdir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/room"
	"rcd/model"
)

// checkEvery is how many bytes Unpack writes between two checks of the disk, which jobs fill too.
const checkEvery = 1 << 20

// disk returns the disk of a directory as it will be when the promised room is used.
func (d *Dirs) disk(dir string) (room.Disk, error) {
	disk, err := d.Stat(dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	disk.Free = disk.Free.Minus(d.promised[disk.Device])
	return disk, err
}

// promise is room that one goroutine is going to use.
type promise struct {
	dirs      *Dirs
	disk      room.Disk
	left      room.Space
	unchecked int64
}

// promise frees space below root, and keeps it from other jobs until it is used or released.
func (d *Dirs) promise(ctx context.Context, root string, need room.Space) (*promise, error) {
	if p := d.promiseSpare(root, need); p != nil {
		return p, nil
	}
	for {
		if err := d.free(ctx, root, need); err != nil {
			return nil, err
		}
		if p := d.promiseSpare(root, need); p != nil { // else another job was faster
			return p, nil
		}
	}
}

// promiseSpare returns nil if the room is not free now.
func (d *Dirs) promiseSpare(root string, need room.Space) *promise {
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

// use records that bytes were written. It fails if the rest no longer fits.
func (p *promise) use(bytes int64) error {
	if p.unchecked += bytes; p.unchecked < checkEvery {
		return nil
	}
	p.giveBack(room.Space{Bytes: min(p.unchecked, p.left.Bytes)})
	p.unchecked = 0
	if disk, err := p.dirs.Stat(p.disk.Dir); err == nil && !disk.Spare().Covers(room.Space{}) {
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

// lockRemoval waits until no other goroutine removes directories.
func (d *Dirs) lockRemoval(ctx context.Context) (unlock func(), err error) {
	select {
	case d.removing <- struct{}{}:
		return func() { <-d.removing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// free removes files until need fits on the disk of root. The error is a *room.FullError if it cannot.
func (d *Dirs) free(ctx context.Context, root string, need room.Space) error {
	disk, err := d.disk(root)
	if err != nil || disk.Check(need) == nil {
		return err
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	lacking := func() (s room.Space, short bool) {
		if now, err := d.disk(root); err == nil {
			disk = now
		}
		return need.Minus(disk.Spare()), disk.Check(need) != nil
	}
	onDisk := func(dir string) bool {
		other, err := d.Stat(dir)
		return err == nil && other.Device == disk.Device
	}
	var finished []entry
	for _, root := range d.Roots() {
		if onDisk(root) {
			d.removeLeftovers(ctx, root)
			finished = append(finished, slices.DeleteFunc(d.list(root), d.needed)...)
		}
	}
	// The cache may free less than it counts, because directories share its blocks.
	for lack, short := lacking(); short && onDisk(d.cacheDir()); lack, short = lacking() {
		if freed, _ := d.cache.Free(ctx, max(lack.Bytes, 1)); freed == 0 { // it has no error without Options.Needed
			break
		}
	}
	slices.SortFunc(finished, func(a, b entry) int { return cmp.Or(a.ended.Compare(b.ended), cmp.Compare(a.job, b.job)) })
	if lack, short := lacking(); short && contain(ctx, finished, lack) {
		for _, e := range finished {
			if _, short := lacking(); short && ctx.Err() == nil && d.remove(e) {
				d.Log.Info("removed the files of a finished job to free space", "dir", e.path)
			}
		}
	}
	lacking()
	return cmp.Or(ctx.Err(), disk.Check(need))
}

// contain reports whether the removal of directories would free that much.
func contain(ctx context.Context, dirs []entry, lack room.Space) bool {
	var sum room.Space
	for _, e := range dirs {
		_ = filepath.WalkDir(e.path, func(_ string, file fs.DirEntry, err error) error { // it returns no error
			if ctx.Err() != nil || sum.Covers(lack) {
				return fs.SkipAll
			}
			if err != nil {
				return nil
			}
			if info, err := file.Info(); err == nil {
				if stat := info.Sys().(*syscall.Stat_t); info.IsDir() || stat.Nlink == 1 {
					sum = sum.Plus(room.Space{Bytes: stat.Blocks * 512, Files: 1})
				}
			}
			return nil
		})
	}
	return sum.Covers(lack)
}

// entry is the directory of a job.
type entry struct {
	path  string
	job   uint64 // 0: it was set aside
	ended time.Time
}

// list returns the directories of jobs below a root.
func (d *Dirs) list(root string) (all []entry) {
	files, _ := os.ReadDir(root) // it exists only after the first job with files
	for _, file := range files {
		job, ok := model.ParseJobID(file.Name())
		if !ok && !strings.HasPrefix(file.Name(), oldPrefix) {
			continue
		}
		if info, err := file.Info(); err == nil {
			all = append(all, entry{filepath.Join(root, file.Name()), job, info.ModTime()})
		}
	}
	return all
}

// needed reports whether a job uses a directory, is about to start in it, or may be queued for a retry.
func (d *Dirs) needed(e entry) bool {
	if e.job == 0 {
		return false
	}
	if d.InUse(e.job) {
		return true
	}
	o := readOrigin(e.path)
	return time.Now().Before(o.Awaited) || o.Retries && time.Since(e.ended) < retryKept
}

// remove removes a directory, unless it is needed or a job has ended in it since it was listed.
func (d *Dirs) remove(e entry) bool {
	temp, release := d.temporary(e.path)
	defer release()
	d.names.Lock()
	idle := !d.needed(e)
	info, err := os.Lstat(e.path) // after that, because the end of a job changes the time
	if idle = idle && err == nil && info.ModTime().Equal(e.ended); idle {
		if err = os.Rename(e.path, temp); err != nil { // a full disk may have no room for a name
			err = removeAll(e.path)
		}
		_ = os.Remove(originFile(e.path)) // it may have none
	}
	d.names.Unlock()
	if !idle {
		return false
	}
	if err = errors.Join(err, removeAll(temp)); err != nil {
		d.Log.Warn("failed to remove the files of a job", "dir", e.path, "err", err)
	}
	return err == nil
}

// removeAll is os.RemoveAll, also for directories without permissions. It follows no link out of dir.
func removeAll(dir string) error {
	if err := os.RemoveAll(dir); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	_ = os.Chmod(dir, 0o700) // the last call reports what cannot be removed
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
	files, _ := os.ReadDir(root) // as in list
	for _, file := range files {
		if path := filepath.Join(root, file.Name()); ctx.Err() == nil && d.isLeftover(path) {
			if err := removeAll(path); err != nil {
				d.Log.Warn("failed to remove temporary files", "dir", path, "err", err)
			}
		}
	}
}

func (d *Dirs) isLeftover(path string) bool {
	if id, ok := strings.CutPrefix(filepath.Base(path), requestPrefix); ok {
		job, _ := model.ParseJobID(id)
		return !d.InUse(job)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.HasPrefix(filepath.Base(path), tempPrefix) && !d.busy[path]
}

// Sweep removes the directories of jobs that ended before a time, temporary files and old bundles, and
// syncs new directories. It can take minutes.
func (d *Dirs) Sweep(ctx context.Context, before time.Time) {
	if err := d.syncForRetries(); err != nil {
		d.Log.Warn("failed to sync the files of jobs", "err", err)
	}
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return
	}
	defer unlock()
	for _, root := range d.Roots() {
		d.removeLeftovers(ctx, root)
		for _, e := range d.list(root) {
			if ctx.Err() == nil && e.ended.Before(before) {
				d.remove(e)
			}
		}
	}
	if err := d.cache.Sweep(ctx); err != nil {
		d.Log.Warn("failed to clean the cache of bundles", "err", err)
	}
}
