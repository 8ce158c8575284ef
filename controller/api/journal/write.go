package journal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxBytes limits the total size of the journal's files.
	maxBytes = 256 << 20
	// fileShare is the number of full files that fit in maxBytes. It determines the file size, and
	// so the memory use of a reader, which loads one file at a time.
	fileShare = 128

	suffix = ".log"
)

// Dir is the directory of a journal.
type Dir struct {
	Path string
	// Log identifies the Raft log. Files written for a different Raft log use the same indexes for
	// different entries, so they are never read, and are the first to be deleted.
	Log string
}

// file is a file of a journal. Its name is "FIRST-LOG.log".
type file struct {
	path  string
	first uint64 // index of its first entry, or 0 if it was written for a different Raft log
	size  int64
}

// list returns the files, oldest first.
func (d Dir) list() ([]file, error) {
	entries, err := os.ReadDir(d.Path)
	var files []file
	for _, entry := range entries {
		number, rest, _ := strings.Cut(entry.Name(), "-")
		first, err := strconv.ParseUint(number, 10, 64)
		if err != nil || !strings.HasSuffix(rest, suffix) {
			continue
		}
		if rest != d.Log+suffix {
			first = 0
		}
		if info, err := entry.Info(); err == nil { // an error means that the file has just been deleted
			files = append(files, file{filepath.Join(d.Path, entry.Name()), first, info.Size()})
		}
	}
	slices.SortStableFunc(files, func(a, b file) int { return cmp.Compare(a.first, b.first) })
	return files, err
}

// Writer appends to a journal. It is not safe for concurrent use. After an error, discard it and
// open a new one.
//
// It does not call fsync, which would compete with Raft for the disk. After a power cut, the controller
// applies the entries since its last snapshot again, and so appends them again.
type Writer struct {
	dir       Dir
	freeBytes func() (int64, error)
	limit     int64

	files   []file
	sealed  bool // the next entry starts a new file
	last    uint64
	pending bytes.Buffer // data not yet written to the last file
}

// OpenWriter opens a journal for appending after its last intact entry. freeBytes must return the
// free disk space, less the amount that the controller keeps in reserve.
func OpenWriter(dir Dir, freeBytes func() (int64, error)) (*Writer, error) {
	if err := os.Mkdir(dir.Path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	files, err := dir.list()
	if err != nil {
		return nil, err
	}
	w := &Writer{dir: dir, freeBytes: freeBytes, limit: maxBytes, files: files, sealed: true}
	for i, f := range slices.Backward(files) {
		if f.first == 0 {
			break
		}
		data, err := os.ReadFile(f.path)
		if err != nil {
			return nil, err
		}
		if records := parse(data); len(records) > 0 {
			w.last = records[len(records)-1].index
			w.sealed = data[len(data)-1] != '\n' // appending to a half-written line would corrupt the next entry
			break
		}
		if err := os.Remove(f.path); err != nil {
			return nil, err
		}
		w.files = files[:i]
	}
	return w, nil
}

// Last returns the index of the last entry, or 0.
func (w *Writer) Last() uint64 { return w.last }

// Append adds an entry, ignoring it unless its index is greater than Last. The entry may stay in
// memory until Flush.
func (w *Writer) Append(e *Entry) error {
	if e.Index <= w.last {
		return nil
	}
	if w.sealed || w.files[len(w.files)-1].size+int64(w.pending.Len()) >= w.limit/fileShare {
		if err := w.Flush(); err != nil {
			return err
		}
		name := fmt.Sprintf("%012d-%s%s", e.Index, w.dir.Log, suffix)
		w.files = append(w.files, file{path: filepath.Join(w.dir.Path, name), first: e.Index})
		w.sealed = false
	}
	encode(&w.pending, e)
	w.last = e.Index
	return nil
}

// Flush writes the appended entries.
func (w *Writer) Flush() error {
	size := int64(w.pending.Len())
	if size == 0 {
		return nil
	}
	if err := w.makeRoom(size); err != nil {
		return err
	}
	last := &w.files[len(w.files)-1]
	f, err := os.OpenFile(last.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	last.size += size
	_, err = w.pending.WriteTo(f)
	return errors.Join(err, f.Close())
}

// errReserve means that a write would use disk space that the controller keeps in reserve.
var errReserve = errors.New("the disk has no space above its reserve")

// makeRoom deletes the oldest files until size more bytes fit within the limit. If the disk is
// full, it fails without deleting anything, because the journal may explain what filled the disk.
func (w *Writer) makeRoom(size int64) error {
	if freeBytes, err := w.freeBytes(); err != nil || freeBytes < size {
		return cmp.Or(err, errReserve)
	}
	for _, f := range w.files {
		size += f.size
	}
	for size > w.limit && len(w.files) > 1 {
		if err := os.Remove(w.files[0].path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		size -= w.files[0].size
		w.files = w.files[1:]
	}
	return nil
}
