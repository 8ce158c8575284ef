package workdir

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/bundle"
	"rcd/internal/bundle/unpack"
)

// The baseline of a directory lists the entries that it had before its job started, in the order of
// bundle.ComparePaths. It is a file beside the directory, out of the reach of the job. Each record has a path,
// a zero, a byte that is 1 for an own result, and a stamp. An entry that a damaged baseline lacks counts as
// a result, so nothing is lost.

const (
	baselineSuffix = ".baseline"
	storedSuffix   = ".stored" // see markStored
	// maxTick is the longest step of the times of a file system that a start waits for: that of FAT.
	maxTick = 2 * time.Second
)

// recordFiles returns the files about the results of a directory, which must be removed with it.
func recordFiles(dir string) []string {
	name := originFile(dir)
	return []string{name + baselineSuffix, name + storedSuffix, name + deletedSuffix, name + pushedSuffix}
}

// removeRecords removes the recordFiles of a directory.
func removeRecords(dir string) {
	for _, file := range recordFiles(dir) {
		_ = os.RemoveAll(file) // it may have none
	}
}

// stamp changes with an entry. A program can restore the size and the time of modification of a file, but not the
// time of the last change. That of a directory changes with its contents, so a directory has only its mode.
type stamp struct {
	mode, inode             uint64
	size, modified, changed int64
}

const stampSize = 5 * 8

func stampOf(s *unix.Stat_t) stamp {
	if s.Mode&unix.S_IFMT == unix.S_IFDIR {
		return stamp{mode: uint64(s.Mode)}
	}
	return stamp{mode: uint64(s.Mode), inode: s.Ino, size: s.Size, modified: s.Mtim.Nano(), changed: s.Ctim.Nano()}
}

func (s stamp) appendTo(b []byte) []byte {
	for _, n := range [...]uint64{s.mode, s.inode, uint64(s.size), uint64(s.modified), uint64(s.changed)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

func decodeStamp(b []byte) stamp {
	at := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	return stamp{mode: at(0), inode: at(1), size: int64(at(2)), modified: int64(at(3)), changed: int64(at(4))}
}

// sameData reports whether no write lies between two stamps, unless the program has restored the time.
func (s stamp) sameData(old stamp) bool {
	return s.inode == old.inode && s.size == old.size && s.modified == old.modified
}

// pathSet is a set of paths that needs a few bytes for each. The zero value is empty.
type pathSet struct{ hashes map[uint64]struct{} }

var pathSeed = maphash.MakeSeed()

func (s *pathSet) add(path []byte) {
	if s.hashes == nil {
		s.hashes = map[uint64]struct{}{}
	}
	s.hashes[maphash.Bytes(pathSeed, path)] = struct{}{}
}

func (s *pathSet) has(path string) bool {
	_, ok := s.hashes[maphash.String(pathSeed, path)]
	return ok
}

// baselineWriter is the visitor of writeBaseline.
type baselineWriter struct {
	out    *bufio.Writer
	own    pathSet
	newest int64 // of the times of the last change
}

func (w *baselineWriter) enter(n *node) (bool, error) {
	s, own := stampOf(&n.stat), byte(0)
	if w.own.has(n.path) {
		own = 1
	}
	w.newest = max(w.newest, s.changed)
	_, err := w.out.Write(s.appendTo(append(append(w.out.AvailableBuffer(), n.path...), 0, own)))
	return n.isDir(), err
}

func (*baselineWriter) leave(*node) error { return nil }

// writeBaseline records the entries of dir in a file. own are those that are results of its job. It returns when
// each later change gets another stamp.
func writeBaseline(ctx context.Context, dir, file string, own pathSet) (err error) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, f.Close()) }()
	w := &baselineWriter{out: bufio.NewWriterSize(f, 64<<10), own: own}
	if err := cmp.Or(walk(ctx, dir, w), w.out.Flush()); err != nil {
		return err
	}
	return awaitTick(f, w.newest)
}

// awaitTick waits until the file system of f gives times after newest. Before Linux 6.13, they advance every
// few milliseconds.
func awaitTick(f *os.File, newest int64) error {
	for begun := time.Now(); time.Since(begun) < maxTick; time.Sleep(time.Millisecond) {
		var stat unix.Stat_t
		for range 2 { // newer kernels give an exact time to a file whose time has been read
			if err := cmp.Or(f.Chmod(0o600), unix.Fstat(int(f.Fd()), &stat)); err != nil || stat.Ctim.Nano() > newest {
				return err
			}
		}
	}
	return nil
}

// RecordCopied takes the files that a copy has brought as those of the submit, unless an earlier attempt has.
func (d *Dirs) RecordCopied(ctx context.Context, j Job) error {
	dir := d.Path(j)
	file := originFile(dir) + baselineSuffix
	if _, err := os.Lstat(file); err == nil || !isDir(dir) {
		return nil
	}
	return writeBaseline(ctx, dir, file, pathSet{})
}

// provenance is how an entry has come to be what it is.
type provenance uint8

const (
	written  provenance = iota // created or changed by the job
	received                   // an own result with which the directory was made
	input                      // from the submit or from another job
	touched                    // an input with its size and time of modification, as after chmod or ln
)

// baseline classifies entries, which it must receive in the order of bundle.ComparePaths.
type baseline interface {
	provenanceOf(path string, s stamp) provenance
}

// openBaseline returns the baseline of a directory, and a function that closes it.
func (d *Dirs) openBaseline(ctx context.Context, dir string) (baseline, func(), error) {
	f, err := os.Open(originFile(dir) + baselineSuffix)
	if errors.Is(err, os.ErrNotExist) {
		return d.submitted(ctx, dir), func() {}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	return &baselineReader{in: bufio.NewReaderSize(f, 64<<10)}, func() { _ = f.Close() }, nil
}

// baselineReader reads a baseline once.
type baselineReader struct {
	in     *bufio.Reader
	path   []byte // of the last record
	record [1 + stampSize]byte
	ended  bool
}

// advance reads the next record, and reports whether there was one.
func (r *baselineReader) advance() bool {
	next, err := r.in.ReadSlice(0)
	if err == nil {
		r.path = append(r.path[:0], next[:len(next)-1]...)
		_, err = io.ReadFull(r.in, r.record[:])
	}
	r.ended = err != nil
	return !r.ended
}

// seek advances to the record of a path, and reports whether there is one.
func (r *baselineReader) seek(path string) bool {
	for !r.ended && bundle.ComparePaths(r.path, []byte(path)) < 0 {
		r.advance()
	}
	return !r.ended && string(r.path) == path
}

func (r *baselineReader) provenanceOf(path string, s stamp) provenance {
	if !r.seek(path) {
		return written
	}
	switch old, own := decodeStamp(r.record[1:]), r.record[0] == 1; {
	case s == old && own:
		return received
	case s == old:
		return input
	case !own && s.sameData(old):
		return touched
	}
	return written
}

// submittedFiles stands in for the baseline of a directory that an earlier build has made. It has the paths, sizes
// and times in the bundle of the submit.
type submittedFiles struct{ keys pathSet }

func submittedKey(path []byte, size, modified int64) []byte {
	return stamp{size: size, modified: modified}.appendTo(path)
}

func (f *submittedFiles) provenanceOf(path string, s stamp) provenance {
	size := s.size
	if s.mode&unix.S_IFMT == unix.S_IFLNK {
		size = 0
	}
	if f.keys.has(string(submittedKey([]byte(path), size, s.modified))) {
		return input
	}
	return written
}

// submitted returns as much of the bundle of a directory as the cache has.
func (d *Dirs) submitted(ctx context.Context, dir string) baseline {
	files := &submittedFiles{}
	for e, err := range unpack.Entries(ctx, []unpack.Part{d.cachedSubmit(dir)}) {
		if err == nil {
			files.keys.add(submittedKey(e.Path, e.Size, e.Modified))
		}
	}
	return files
}
