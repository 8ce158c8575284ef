package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/durable"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

// Files from other hosts are downloaded into a private staging directory, then hard-linked into the
// job's directory. Each version of a part has a subdirectory, in which files are named by their
// offset in the data stream. A later attempt can therefore resume from the file sizes alone.

const (
	stagePrefix = "fetch-"
	// stageRetention is how long an interrupted fetch is retained, unless its space is needed.
	stageRetention = 7 * 24 * time.Hour
	// skipFrom is the gap size at which a new request is cheaper than reading unwanted data.
	skipFrom = 1 << 20
	// flushEvery limits a file's dirty bytes. Gigabytes of them would stall every fsync on the
	// disk.
	flushEvery = 32 << 20
)

func stageOf(dir string) string {
	return filepath.Join(filepath.Dir(dir), stagePrefix+filepath.Base(dir))
}

// remote is a part that another host serves.
type remote struct {
	read    wire.ServedRead
	named   func(error) error // wraps an error in a SourceError
	dir     string            // this part's staging subdirectory
	missing []stagedFile      // incomplete files, sorted by offset
}

// stagedFile is a file's byte range in a remote's data stream. The bytes from start to next have
// been downloaded.
type stagedFile struct {
	start, next, end int64
	sparse           bool
}

func (r *remote) path(start int64) string { return filepath.Join(r.dir, strconv.FormatInt(start, 10)) }

// loadRemote downloads a part's index from the host that serves it.
func (p *plan) loadRemote(ctx context.Context, into *unpack.Part, l model.Layer, r *remote) error {
	in, out := io.Pipe()
	var reading sync.WaitGroup
	reading.Go(func() { _ = out.CloseWithError(p.job.ReadServed(ctx, r.read, out)) })
	part, version, err := readIndex(in)
	_ = in.Close() // closing a pipe cannot fail
	reading.Wait()
	if err != nil {
		return err
	}
	r.read.Version = version
	// The name includes the boot ID, because file sizes are unreliable after a power failure, and
	// the layer, because two layers must not share a file.
	name := fmt.Appendf(nil, "%q %#v %t", []string{p.dirs.BootID, p.job.Cluster, p.job.Owner, l.Path}, r.read, l.Own)
	r.dir = filepath.Join(p.stage, bundle.SumOf(name).String())
	part.Place, part.Attempt = r.place, into.Attempt
	*into = part
	return nil
}

// place implements unpack.Part.Place.
func (r *remote) place(offset int64, dir *os.File, name string) error {
	err := unix.Linkat(unix.AT_FDCWD, r.path(offset), int(dir.Fd()), name, 0)
	if errors.Is(err, unix.EPERM) || errors.Is(err, errors.ErrUnsupported) { // the file system has no hard links
		return unix.Renameat2(unix.AT_FDCWD, r.path(offset), int(dir.Fd()), name, unix.RENAME_NOREPLACE)
	}
	return err
}

// cleanStage removes the staged files that the plan does not use.
func (p *plan) cleanStage() error {
	if len(p.remotes) == 0 {
		return removeAll(p.stage)
	}
	used := map[string]bool{}
	for _, r := range p.remotes {
		used[r.dir] = true
	}
	p.dirs.names.Lock()           // wait for any removeStaged that checked InUse before this job started
	old, _ := os.ReadDir(p.stage) // missing on the first attempt
	p.dirs.names.Unlock()
	for _, e := range old {
		if path := filepath.Join(p.stage, e.Name()); !used[path] {
			if err := removeAll(path); err != nil {
				return err
			}
		}
	}
	return nil
}

// findMissing records what each remote must still send, and returns the space already staged.
func (p *plan) findMissing(ctx context.Context) (staged room.Space, _ error) {
	for _, l := range p.layers {
		if !slices.ContainsFunc(l.Parts, func(part unpack.Part) bool { return part.Place != nil }) {
			continue
		}
		for e, err := range l.Entries(ctx) {
			if err != nil {
				return staged, err
			}
			r := p.remotes[&l.Parts[e.Part]]
			if r == nil || e.Size == 0 {
				continue
			}
			f := stagedFile{start: e.Offset, next: e.Offset, end: e.Offset + e.Size, sparse: e.Sparse}
			if info, err := os.Lstat(r.path(f.start)); err == nil {
				f.next += info.Size()
				staged = staged.Plus(room.Space{Bytes: info.Size(), Files: 1})
			}
			if f.next < f.end {
				r.missing = append(r.missing, f)
			}
			p.progress.Total += e.Size
		}
	}
	p.progress.Bytes = staged.Bytes
	return staged, nil
}

// fetchMissing completes the staged files, from one host at a time, and syncs them.
func (p *plan) fetchMissing(ctx context.Context) error {
	defer func() { _ = os.Chtimes(p.stage, time.Time{}, time.Now()) }() // stageRetention counts from now
	for _, l := range p.layers {
		for i := range l.Parts {
			if r := p.remotes[&l.Parts[i]]; r != nil {
				if err := p.fetchRemote(ctx, r); err != nil {
					return err
				}
			}
		}
	}
	return durable.SyncFileSystem(p.stage) // sync while staged, so that a preemption meanwhile loses no files
}

func (p *plan) fetchRemote(ctx context.Context, r *remote) error {
	if err := os.MkdirAll(r.dir, 0o700); err != nil {
		return err
	}
	p.progress.From = r.read.Part.Host
	p.job.Progress(p.progress)
	for files := r.missing; len(files) > 0; {
		// Combine files that are close together in the data stream into one request.
		n := 1
		for n < len(files) && files[n].next-files[n-1].end < skipFrom {
			n++
		}
		read := r.read
		read.From, read.Until = files[0].next, files[n-1].end
		read.Verify = n == len(files)
		w := &stageWriter{plan: p, remote: r, files: files[:n], offset: read.From}
		err := p.job.ReadServed(ctx, read, w)
		if err == nil && len(w.files) > 0 {
			err = fmt.Errorf("%w: it has less data than its files", bundle.ErrInvalid)
		}
		if err := cmp.Or(w.failed, w.closeFile(), r.named(err)); err != nil {
			return err
		}
		files = files[n:]
	}
	r.missing = nil
	return nil
}

// stageWriter splits a range of a remote's data stream into staged files.
type stageWriter struct {
	plan   *plan
	remote *remote
	files  []stagedFile // files that are still incomplete
	offset int64        // stream offset of the next byte
	open   *os.File     // files[0], or nil
	failed error        // a local write error, which must not be blamed on the source
}

func (w *stageWriter) Write(data []byte) (int, error) {
	for rest := data; len(rest) > 0 && len(w.files) > 0; {
		n := min(int64(len(rest)), w.files[0].next-w.offset) // unwanted bytes before the next file
		if n == 0 {
			n = min(int64(len(rest)), w.files[0].end-w.offset)
			if w.failed = w.extend(rest[:n]); w.failed != nil {
				return 0, w.failed
			}
		}
		w.offset += n
		rest = rest[n:]
	}
	w.plan.job.Progress(w.plan.progress)
	return len(data), nil
}

// extend appends to the first incomplete file.
func (w *stageWriter) extend(data []byte) (err error) {
	f, n := &w.files[0], int64(len(data))
	if w.open == nil {
		if w.open, err = os.OpenFile(w.remote.path(f.start), os.O_WRONLY|os.O_CREATE|os.O_APPEND|unix.O_NONBLOCK, 0o600); err != nil {
			return err
		}
	}
	if _, err := unpack.Appender(w.open, f.sparse).Write(data); err != nil {
		return err
	}
	f.next += n
	w.plan.progress.Bytes += n
	if (f.next-f.start)%flushEvery < n {
		_ = unix.SyncFileRange(int(w.open.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE) // SyncFileSystem follows
	}
	if f.next == f.end {
		w.files = w.files[1:]
		err = w.closeFile()
	}
	return cmp.Or(err, w.plan.room.use(n))
}

func (w *stageWriter) closeFile() error {
	f := w.open
	w.open = nil
	if f == nil {
		return nil
	}
	return f.Close()
}

// writeStaged implements write for plans with remote parts. Removing a hard link changes a file's
// ctime, which would make it look like a result. The tree is therefore built inside the staging
// directory, whose removal drops all extra links, even those left by a crash, before the baseline
// is written.
func (p *plan) writeStaged(ctx context.Context, dir string, options unpack.Options) error {
	if err := p.fetchMissing(ctx); err != nil {
		return err
	}
	tree := filepath.Join(p.stage, "tree")
	if err := os.Mkdir(tree, 0o700); err != nil {
		return err
	}
	if err := unpack.Layers(ctx, p.layers, tree, options); err != nil {
		return err
	}
	if err := unix.Rename(tree, dir); err != nil { // unlike os.Rename, it replaces an empty directory
		return err
	}
	return removeAll(p.stage)
}

// removeStaged removes each interrupted fetch below root for which should, given the time of the
// interruption, returns true.
func (d *Dirs) removeStaged(root string, should func(stopped time.Time) bool) {
	files, _ := os.ReadDir(root) // the root may not exist yet
	for _, file := range files {
		id, staged := strings.CutPrefix(file.Name(), stagePrefix)
		if !staged {
			continue
		}
		if info, err := file.Info(); err != nil || !should(d.ages.Since(filepath.Join(root, file.Name()), info.ModTime())) {
			continue
		}
		job, _ := model.ParseJobID(id)
		d.discard(filepath.Join(root, file.Name()), func() bool { return !d.InUse(job) })
	}
}

// freeStaged removes the files of interrupted fetches until the goal is reached.
func (r *relief) freeStaged(goal room.Space) {
	for _, root := range r.Roots() {
		if disk, err := r.Stat(root); err == nil && disk.Device == r.disk.Device {
			r.removeStaged(root, func(time.Time) bool { return r.short(goal) })
		}
	}
}
