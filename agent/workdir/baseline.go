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

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
)

// The baseline lists a directory's entries from before the job started, in bundle.ComparePaths
// order. It is stored beside the directory, where the job cannot reach it. Each record is a path, a
// NUL, a flag byte (1 for the job's own earlier results) and a stamp. Entries missing from a
// damaged baseline count as results, so nothing is lost.

const (
	baselineSuffix = ".baseline"
	storedSuffix   = ".stored" // see markStored
	// maxTick is the coarsest timestamp resolution that awaitTick allows for (FAT's).
	maxTick = 2 * time.Second
)

// recordFiles returns the paths of the metadata that tracks dir's results. They must be removed
// together with dir.
func recordFiles(dir string) []string {
	name := originFile(dir)
	return []string{name + baselineSuffix, name + storedSuffix, name + deletedSuffix, name + pushedSuffix}
}

// removeRecords removes the recordFiles of a directory.
func removeRecords(dir string) {
	for _, file := range recordFiles(dir) {
		_ = os.RemoveAll(file) // best effort
	}
}

// stamp is the metadata used to detect changes to an entry. It includes the ctime, which a program
// cannot restore. A directory's times change with its contents, so its stamp is only its mode.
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

// sameData reports whether the contents appear unchanged, judging by inode, size and mtime.
func (s stamp) sameData(old stamp) bool {
	return s.inode == old.inode && s.size == old.size && s.modified == old.modified
}

// pathSet is a set of paths that stores only their hashes, to save memory. The zero value is empty.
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

// baselineWriter writes a baseline record for each entry that walk visits.
type baselineWriter struct {
	out     *bufio.Writer
	own     pathSet
	observe func(*node)
	newest  int64 // the latest ctime seen
}

func (w *baselineWriter) enter(n *node) (bool, error) {
	s, own := stampOf(&n.stat), byte(0)
	if w.own.has(n.path) {
		own = 1
	}
	if w.observe != nil {
		w.observe(n)
	}
	w.newest = max(w.newest, s.changed)
	_, err := w.out.Write(s.appendTo(append(append(w.out.AvailableBuffer(), n.path...), 0, own)))
	return n.isDir(), err
}

func (*baselineWriter) leave(*node) error { return nil }

// writeBaseline writes dir's baseline to file. own contains the job's earlier results. It waits for
// the file system clock to advance, so that any later change produces a different stamp. observe,
// unless nil, is called for each entry.
func writeBaseline(ctx context.Context, dir, file string, own pathSet, observe func(*node)) (err error) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, f.Close()) }()
	w := &baselineWriter{out: bufio.NewWriterSize(f, 64<<10), own: own, observe: observe}
	if err := cmp.Or(walk(ctx, dir, w), w.out.Flush()); err != nil {
		return err
	}
	return awaitTick(f, w.newest)
}

// awaitTick waits until f's file system assigns timestamps later than newest. Before Linux 6.13,
// timestamps advance only every few milliseconds.
func awaitTick(f *os.File, newest int64) error {
	for begun := time.Now(); time.Since(begun) < maxTick; time.Sleep(time.Millisecond) {
		var stat unix.Stat_t
		for range 2 { // newer kernels use a precise timestamp once the previous one has been read
			if err := cmp.Or(f.Chmod(0o600), unix.Fstat(int(f.Fd()), &stat)); err != nil || stat.Ctim.Nano() > newest {
				return err
			}
		}
	}
	return nil
}

// RecordCopied writes the baseline for a directory that a copy job filled, unless one exists.
func (d *Dirs) RecordCopied(ctx context.Context, j Job) error {
	dir := d.Path(j)
	file := originFile(dir) + baselineSuffix
	if _, err := os.Lstat(file); err == nil || !isDir(dir) {
		return nil
	}
	return writeBaseline(ctx, dir, file, pathSet{}, nil)
}

// provenance says where the current version of an entry came from.
type provenance uint8

const (
	written  provenance = iota // created or changed by the job
	received                   // restored from the job's own earlier results
	input                      // submitted, or inherited from another job
	touched                    // an input with the same size and mtime, but changed by chmod or ln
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
	return &baselineReader{in: bufio.NewReaderSize(f, bundle.MaxPath+1)}, func() { _ = f.Close() }, nil
}

// baselineReader reads a baseline file in a single forward pass.
type baselineReader struct {
	in     *bufio.Reader
	path   []byte // path of the current record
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

// submittedFiles replaces the baseline for directories that an older agent created without one. It
// contains the paths, sizes and mtimes from the submitted bundle.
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

// submitted builds a baseline from whatever remains of the directory's bundle in the cache.
func (d *Dirs) submitted(ctx context.Context, dir string) baseline {
	files := &submittedFiles{}
	for e, err := range unpack.Entries(ctx, []unpack.Part{d.cachedSubmit(dir)}) {
		if err == nil {
			files.keys.add(submittedKey(e.Path, e.Size, e.Modified))
		}
	}
	return files
}
