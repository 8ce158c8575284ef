package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/model"
)

// ErrDeleted means that the host does not have the directory of an attempt.
var ErrDeleted = errors.New("the host no longer has the directory")

// Attempt identifies the directory in which the program of a job has run.
type Attempt struct {
	Cluster    string
	Number     uint64
	Owner      string // the key of the job's owner
	AnyOwner   bool   // skip the Owner check, because the caller ran the attempt itself
	Generation uint64
	Lease      uint64 // 0 means the latest attempt on this host

	dir string // if set, findPart considers only this directory
}

// find returns an attempt's directory from either root, or ErrDeleted.
func (d *Dirs) find(a Attempt) (string, error) {
	d.names.Lock()
	defer d.names.Unlock()
	for _, root := range d.Roots() {
		dir := filepath.Join(root, model.JobID(a.Number))
		o := readOrigin(dir)
		switch {
		case !isDir(dir):
		case cmp.Or(o.Cluster, a.Cluster) != a.Cluster, cmp.Or(o.Owner, a.Owner) != a.Owner && !a.AnyOwner:
		case a.Lease != 0 && o.Generation == a.Generation && o.Lease > a.Lease: // a later attempt has replaced it
		default:
			return dir, nil
		}
	}
	return "", ErrDeleted
}

// Snapshot presents a directory's results as a bundle. It rereads the files for each object.
type Snapshot struct {
	*pack.Hashed
	dirs    *Dirs
	dir     string
	version Version
	logs    logs // set only for a running job
}

// Snapshot lists and hashes an attempt's results. maxBytes limits their total size, unless it is 0.
// Errors wrap ErrDeleted, fs.ErrPermission, pack.ErrTooLarge or pack.ErrChanged, or come from ctx
// or the disk.
func (d *Dirs) Snapshot(ctx context.Context, a Attempt, s Selection, maxBytes int64) (*Snapshot, error) {
	dir, err := d.find(a)
	if err != nil {
		return nil, err
	}
	return d.snapshot(ctx, dir, s, maxBytes, nil)
}

// SnapshotForCache takes a snapshot of results that will only be cached, never restored. It is
// faster than Snapshot because it does not compare them with the submitted files.
func (d *Dirs) SnapshotForCache(ctx context.Context, a Attempt, maxBytes int64) (*Snapshot, error) {
	dir, err := d.find(a)
	if err != nil {
		return nil, err
	}
	read, err := readerOf(dir)
	if err != nil {
		return nil, err
	}
	stamps := newVersionHash()
	listing, err := pack.List(hashed(d.results(ctx, dir, Selection{}), stamps), read, maxBytes)
	if err != nil {
		return nil, err
	}
	objects, err := listing.Hash(ctx)
	if err != nil {
		return nil, err
	}
	return &Snapshot{Hashed: objects, dirs: d, dir: dir, version: Version{Stamps: stamps.String()}}, nil
}

// LiveSnapshot takes a snapshot while the attempt is running. Log files may grow; the snapshot
// includes them up to their size when listed.
func (d *Dirs) LiveSnapshot(ctx context.Context, a Attempt, s Selection, maxBytes int64) (*Snapshot, error) {
	dir, err := d.find(a)
	if err != nil {
		return nil, err
	}
	growing, err := findLogs(ctx, dir, d.results(ctx, dir, s), maxBytes)
	if err != nil {
		return nil, err
	}
	return d.snapshot(ctx, dir, s, maxBytes, growing)
}

func (d *Dirs) snapshot(ctx context.Context, dir string, s Selection, maxBytes int64, growing logs) (*Snapshot, error) {
	listing, stamps, err := d.listFiles(ctx, dir, growing.hideGrowth(d.results(ctx, dir, s)), maxBytes)
	if err != nil {
		return nil, err
	}
	hashed, err := listing.Hash(ctx)
	if err != nil {
		return nil, err
	}
	return &Snapshot{Hashed: hashed, dirs: d, dir: dir, version: Version{s, stamps}, logs: growing}, nil
}

// Verify returns an error that wraps pack.ErrChanged if a result has changed, appeared or vanished since it was listed.
func (s *Snapshot) Verify(ctx context.Context) error {
	now, err := hashStamps(s.logs.hideGrowth(s.logs.verify(ctx, s.dir, s.dirs.results(ctx, s.dir, s.version.Selection))))
	if err == nil && now != s.version.Stamps {
		return fmt.Errorf("a file of %s %w", s.dir, pack.ErrChanged)
	}
	return err
}

// Caching wraps Object to also store each object in the cache if there is space. The host then need
// not download its own results when a later submission includes them.
func (s *Snapshot) Caching(ctx context.Context) func(sum [32]byte) ([]byte, error) {
	o, cache := readOrigin(s.dir), s.dirs.cache
	key := cacheKey(o.Cluster, o.Owner, bundle.SumOf(s.Manifest))
	if !cache.Has(key, key.ID) {
		_, _ = cache.BeginCacheOnly(ctx, key.Owner, s.Manifest, 0) // on failure, PutChecked rejects the objects
	}
	return func(sum [32]byte) ([]byte, error) {
		object, err := s.Object(sum)
		if err == nil {
			_ = cache.PutChecked(ctx, key, sum, object)
		}
		return object, err
	}
}

// MarkStored records that the cluster has stored this snapshot as an attempt's final results.
func (s *Snapshot) MarkStored() error { return s.dirs.markStored(s.dir, s.version) }

func (d *Dirs) listResults(ctx context.Context, dir string, s Selection, maxBytes int64) (*pack.Listing, Version, error) {
	listing, stamps, err := d.listFiles(ctx, dir, d.results(ctx, dir, s), maxBytes)
	return listing, Version{s, stamps}, err
}

// listFiles builds a bundle listing from files, and also returns their hash for Version.Stamps.
func (d *Dirs) listFiles(ctx context.Context, dir string, files iter.Seq2[file, error], maxBytes int64) (*pack.Listing, string, error) {
	read, err := readerOf(dir)
	if err != nil {
		return nil, "", err
	}
	stamps := newVersionHash()
	listing, err := pack.List(hashed(markSubmitted(ctx, files, d.cachedSubmit(dir), read), stamps), read, maxBytes)
	return listing, stamps.String(), err
}

// readerOf returns a function that reads files in dir as the job's user.
func readerOf(dir string) (pack.ReadFunc, error) {
	user, err := userOf(dir)
	if err != nil {
		return nil, err
	}
	return func(files []bundle.Entry, offset int64, buf []byte) error {
		return user.Do(func() error { return readFiles(dir, files, offset, buf) })
	}, nil
}

// hashed yields the bundle entry of each file, and adds the file's path and stamp to h.
func hashed(files iter.Seq2[file, error], h *versionHash) iter.Seq2[bundle.Entry, error] {
	return func(yield func(bundle.Entry, error) bool) {
		for f, err := range files {
			h.add(f)
			if !yield(f.Entry, err) {
				return
			}
		}
	}
}

// readFiles implements pack.ReadFunc for the entries of a directory.
func readFiles(dir string, files []bundle.Entry, offset int64, buf []byte) error {
	parent, parentPath := -1, ""
	defer func() { _ = unix.Close(parent) }()
	for _, e := range files {
		above, name := path.Split(string(e.Path))
		var err error
		if parent < 0 || above != parentPath {
			_ = unix.Close(parent)
			parent, err = openBelow(dir, above)
			parentPath = above
		}
		part := buf[:min(e.Size-offset, int64(len(buf)))]
		if err == nil {
			err = readAt(parent, name, part, offset)
		}
		if isGone(err) || errors.Is(err, io.EOF) {
			return fmt.Errorf("%q %w", e.Path, pack.ErrChanged)
		}
		if err != nil {
			return &fs.PathError{Op: "read", Path: string(e.Path), Err: err}
		}
		buf, offset = buf[len(part):], 0
	}
	return nil
}

// openBelow opens a subdirectory of dir without following symlinks. below must be empty or end with
// a slash.
func openBelow(dir, below string) (int, error) {
	fd, err := openAt(unix.AT_FDCWD, dir, dirFlags)
	for name := range strings.SplitSeq(below, "/") {
		if err == nil && name != "" {
			parent := fd
			fd, err = openAt(parent, name, dirFlags)
			_ = unix.Close(parent)
		}
	}
	return fd, err
}

// readAt fills buf from a file. It returns io.EOF if the file is too short or no longer regular.
func readAt(parent int, name string, buf []byte, offset int64) error {
	fd, err := openAt(parent, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	for len(buf) > 0 {
		n, err := unix.Pread(fd, buf, offset)
		switch {
		case errors.Is(err, unix.EINTR):
		case n == 0, errors.Is(err, unix.ESPIPE), errors.Is(err, unix.EISDIR):
			return io.EOF
		case err != nil:
			return err
		default:
			buf, offset = buf[n:], offset+int64(n)
		}
	}
	return nil
}
