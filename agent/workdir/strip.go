package workdir

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"rcd/internal/disk/durable"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/text/slashpath"
	"rcd/model"
)

// Stripping a directory deletes everything except its results. They can still be downloaded and
// uploaded, but no job can start in a stripped directory.

// Describe records a starting job's details in its directory's origin, for later eviction and
// result listing. results lists the --results paths, and cwd is absolute.
func (d *Dirs) Describe(j Job, owner string, results []string, cwd string) {
	below, inside := strings.CutPrefix(cwd, d.Path(j)+"/")
	if !inside {
		below = ""
	}
	run := lastRun{Generation: d.Table().Generation, Job: j.Ref.Job, Lease: j.Ref.Lease}
	d.updateOrigin(j.Number, func(o *origin) {
		if o.Cluster == j.Cluster && *o != (origin{}) { // skip the root that the job does not use
			o.Owner, o.Results, o.Cwd = cmp.Or(o.Owner, owner), strings.Join(results, "\x00"), below
			o.Serves = j.Serves
			o.KeepsAll = j.KeepsAll
			o.Fetched = ""
			o.Submitter = cmp.Or(o.Submitter, j.Submitter)
			o.MountPoints = strings.Join(j.MountPoints, "\x00")
			if j.Mirror != nil {
				o.Mirror, o.Outputs = model.HostPath(j.Mirror.Path), j.Mirror.Outputs
			}
			if o.Run != run {
				o.RunBefore, o.Run = o.Run, run
			}
		}
	})
}

func (o *origin) resultPaths() []string {
	if o.Results == "" {
		return nil
	}
	return strings.Split(o.Results, "\x00")
}

// usage describes a directory's disk usage, and how much of it can be evicted.
type usage struct {
	total   room.Space
	results room.Space // the space used by everything that the job wrote
	// written describes those files, and selected the ones among them that --results selects.
	written, selected summary
	inputs            bool      // strip would delete something
	unstarted         bool      // files were copied, but the job never started
	modified          time.Time // the directory's mtime; a change invalidates the measurement
}

// hasRest reports whether the job's files outside --results still exist.
func (u *usage) hasRest() bool { return u.selected.stamps != "" && u.selected.files != u.written.files }

// measure returns the usage of a directory in which no job runs.
func (d *Dirs) measure(ctx context.Context, e entry) usage {
	d.mu.Lock()
	last, known := d.measured[e.path]
	d.mu.Unlock()
	if known && last.modified.Equal(e.modified) {
		return last
	}
	o, readable := loadOrigin(e.path)
	// A baseline proves that the job started, even if its origin file is missing or outdated.
	_, err := os.Lstat(originFile(e.path) + baselineSuffix)
	started := err == nil
	now := usage{total: sizeBelow(ctx, e.path), unstarted: o.Unstarted && !started, modified: e.modified}
	now.written, now.results, err = d.summarize(ctx, e.path, o.allWork())
	lostOrigin := started && !readable // its --results may have named a cache directory
	if err != nil || lostOrigin {      // assume that everything is a result
		now.written, now.results = summary{}, now.total
	}
	now.selected = now.written
	if paths := o.resultPaths(); paths != nil {
		now.selected, _, _ = d.summarize(ctx, e.path, Selection{Paths: paths}) // the zero value keeps the directory
	}
	now.inputs = now.total.Files > now.results.Files
	if ctx.Err() == nil {
		d.remember(e.path, now)
	}
	return now
}

func (d *Dirs) remember(dir string, c usage) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.measured[dir] = c
}

// forget drops the measurement of a directory that may have changed.
func (d *Dirs) forget(dir string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.measured, dir)
}

// links counts the hard links seen so far, by inode.
type links map[uint64]uint64

// sizeOf returns the space freed by removing an entry after those already seen. Only a file's last
// hard link frees its blocks.
func (l links) sizeOf(info fs.FileInfo) room.Space {
	stat := info.Sys().(*syscall.Stat_t)
	if !info.IsDir() && stat.Nlink > 1 {
		l[stat.Ino]++
		if l[stat.Ino] < uint64(stat.Nlink) { //nolint:unconvert // Nlink has 32 bits on ARM
			return room.Space{}
		}
		delete(l, stat.Ino)
	}
	return room.Space{Bytes: stat.Blocks * 512, Files: 1}
}

// sizeBelow returns the disk space used by the contents of dirs, skipping unreadable entries.
func sizeBelow(ctx context.Context, dirs ...string) (sum room.Space) {
	seen := links{}
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, file fs.DirEntry, err error) error { // fails only if ctx ends
			if err == nil && path != dir {
				if info, err := file.Info(); err == nil {
					sum = sum.Plus(seen.sizeOf(info))
				}
			}
			return ctx.Err()
		})
	}
	return sum
}

// summary describes a selection of a directory's results. The zero value stands for results that
// cannot be listed.
type summary struct {
	stamps string // as in Version
	files  int    // excludes directories
	empty  bool   // files is known to be 0
}

// summarize lists the results that s selects, and returns the space that they use too.
func (d *Dirs) summarize(ctx context.Context, dir string, s Selection) (sum summary, size room.Space, err error) {
	seen := links{}
	sum.stamps, err = hashStamps(mapFiles(d.results(ctx, dir, s), func(f *file) error {
		if f.Type != bundle.Dir {
			sum.files++
		}
		if info, err := os.Lstat(filepath.Join(dir, string(f.Path))); err == nil {
			size = size.Plus(seen.sizeOf(info))
		}
		return nil
	}))
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return summary{}, room.Space{}, err
	}
	sum.empty = sum.files == 0
	return sum, size, nil
}

// The parts that strip can keep.
const (
	keepWritten = model.PartAll   // everything that the job wrote
	keepResults = model.PartPaths // only what --results selects
)

// strip deletes all but a part of the results in a directory, unless it is needed. The caller holds
// d.removing.
func (d *Dirs) strip(ctx context.Context, e entry, why cause, keep model.Part) {
	o, root, err := d.beginStrip(e, why, keep)
	interrupted := false
	if root != nil {
		if why != causeFull {
			if s := d.recycle(ctx, e); s != nil {
				d.addDraft(s)
			}
		}
		d.forgetRecyclable(e.path) // not earlier, so that a starting job waits for the draft
		err = d.removeInputs(ctx, e, root, Selection{Paths: o.resultPaths(), Part: keep}, o.Cwd)
		interrupted = d.InUse(e.job)
		_ = root.Close() // nothing was written through it
		d.restoreEnd(e)
		d.Log.Info("removed all but the results of a finished job to free space", "dir", e.path)
	}
	if err != nil && ctx.Err() == nil {
		d.Log.Warn("failed to remove files of a finished job", "dir", e.path, "err", err)
	}
	d.forget(e.path)
	left := d.measure(ctx, e)
	// If the attempt ran to its end or failed, a retry would remove nothing more. Record that no
	// inputs remain, so that cleanup does not try again.
	if (root != nil || err != nil) && ctx.Err() == nil && !interrupted {
		left.inputs = false
		d.remember(e.path, left)
	}
}

// restoreEnd resets a directory's mtime to the end of its job, so that stripping does not delay expiry.
func (d *Dirs) restoreEnd(e entry) {
	if !d.InUse(e.job) {
		_ = os.Chtimes(e.path, time.Time{}, e.modified)
	}
}

// beginStrip marks a directory as stripped, and opens it. The root is nil if the directory is needed.
func (d *Dirs) beginStrip(e entry, why cause, keep model.Part) (origin, *os.Root, error) {
	d.names.Lock()
	defer d.names.Unlock()
	o := readOrigin(e.path)
	if !d.idle(e) {
		return o, nil, nil
	}
	if o.Stripped.IsZero() || (keep == keepResults && !o.RestDeleted) {
		table := d.Table()
		o.StrippedFor, o.RestDeleted = why, keep == keepResults
		o.Cluster, o.Stripped, o.StrippedIn = cmp.Or(o.Cluster, table.Cluster), time.Now().UTC(), table.Generation
		if err := overwriteOrigin(e.path, o); err != nil {
			return o, nil, err
		}
	}
	root, err := os.OpenRoot(e.path)
	return o, root, err
}

// overwriteOrigin is a synced writeOrigin that falls back to writing in place if the disk is full.
func overwriteOrigin(dir string, o origin) error {
	if err := writeOrigin(dir, o, true); !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	data, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return cmp.Or(overwrite(originFile(dir), data), durable.SyncFileSystem(originFile(dir)))
}

// removeInputs deletes everything except results, and stops if the directory comes into use. It
// never follows a symlink out of root.
func (d *Dirs) removeInputs(ctx context.Context, e entry, root *os.Root, work Selection, cwd string) (first error) {
	for path, err := range d.nonResults(ctx, e.path, work) {
		if err != nil || d.InUse(e.job) || d.isPinned(e.path) {
			return err
		}
		// Ignore permission errors: the entry is removed with its parent, unless that contains
		// results.
		if err := removeExcept(root, path, cwd); !errors.Is(err, fs.ErrPermission) {
			first = cmp.Or(first, err)
		}
	}
	return first
}

// removeExcept removes path recursively, but preserves cwd and its ancestors, because copy jobs
// start in cwd.
func removeExcept(root *os.Root, path, cwd string) error {
	if !slashpath.Within(cwd, path) {
		return removeBelow(root, path)
	}
	if info, err := root.Lstat(path); err != nil || !info.IsDir() {
		return err
	}
	files, err := fs.ReadDir(root.FS(), path)
	for _, file := range files {
		err = cmp.Or(removeExcept(root, path+"/"+file.Name(), cwd), err)
	}
	return err
}

// removeBelow recursively removes a path inside root, fixing directory permissions if necessary.
func removeBelow(root *os.Root, path string) error {
	err := root.RemoveAll(path)
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if info, statErr := root.Lstat(path); statErr != nil || !info.IsDir() || root.Chmod(path, 0o700) != nil {
		return err
	}
	if below, err := root.OpenRoot(path); err == nil {
		permit(below)
		_ = below.Close()
	}
	return root.RemoveAll(path)
}
