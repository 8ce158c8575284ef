package filecopy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	sumSize = sha256.Size
	// blockSize is how much of a file is read at once.
	blockSize = 256 << 10
	// maxSizeless limits a file that reports no size, such as those in /proc.
	maxSizeless = maxMessage
)

// source is an open file or directory to copy.
type source struct {
	path string
	root *os.Root // nil for a file
	dirs dirs     // below root
	list []entry
	// total is the size of all files.
	total int64
	// unread is the number of files and directories that cannot be read.
	unread int
	note   func(string)
	ignore *ignore // or nil
}

// openSource opens a file or directory. A link to one is followed, as by scp.
func openSource(name string, note func(string)) (*source, error) {
	name, err := expandHome(name)
	if err != nil {
		return nil, err
	}
	if name == "" {
		name = "."
	}
	s := &source{path: name, note: note}
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &userError{"no such file or directory: " + name, ErrNotFound}
	case err != nil:
		return nil, err
	case info.IsDir():
		s.root, err = os.OpenRoot(name)
		s.dirs.root = s.root
	case !info.Mode().IsRegular():
		return nil, &userError{name + " is a device, a pipe or a socket", nil}
	}
	if err != nil {
		return nil, err
	}
	s.add(entryOf(".", info))
	return s, nil
}

func (s *source) close() {
	if s.root != nil {
		s.dirs.close()
		s.root.Close()
	}
}

func entryOf(name string, info fs.FileInfo) entry {
	e := entry{Path: []byte(name), Type: typeFile, Mode: permissions(info), Modified: info.ModTime().UnixNano()}
	if info.IsDir() {
		e.Type = typeDir
	} else {
		e.Size = info.Size()
	}
	return e
}

func (s *source) add(e entry) {
	s.list = append(s.list, e)
	s.total += e.Size
}

// walk lists a directory and everything below it, sorted by name. working is called regularly.
func (s *source) walk(dir string, working func() error) error {
	d, err := s.root.Open(dir)
	if err != nil {
		return s.skip(dir, err)
	}
	found, err := d.ReadDir(-1)
	d.Close()
	if err != nil {
		return s.skip(dir, err)
	}
	slices.SortFunc(found, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	if s.ignore != nil {
		s.ignore.enter(s.root, dir, found)
	}
	for _, f := range found {
		name := path.Join(dir, f.Name())
		if isPart(f.Name()) || s.ignore != nil && s.ignore.match(name, f.IsDir()) {
			continue
		}
		err := working()
		if err == nil {
			err = s.walkEntry(name, f, working)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *source) walkEntry(name string, f fs.DirEntry, working func() error) error {
	info, err := f.Info()
	if err != nil {
		return s.skip(name, err)
	}
	switch info.Mode().Type() {
	case 0:
		s.add(entryOf(name, info))
	case fs.ModeDir:
		s.add(entryOf(name, info))
		return s.walk(name, working)
	case fs.ModeSymlink:
		to, err := s.root.Readlink(name)
		if err != nil {
			return s.skip(name, err)
		}
		to = filepath.ToSlash(to)
		if s.ignore != nil && (path.IsAbs(to) || !filepath.IsLocal(path.Join(path.Dir(name), to))) {
			s.note(fmt.Sprintf("%s is a link to %s, which is not copied", name, to))
		}
		s.add(entry{Path: []byte(name), Type: typeLink, Target: []byte(to)})
	default:
		s.note(fmt.Sprintf("left out %s: a device, a pipe or a socket", name))
	}
	return nil
}

// skip leaves out a file that cannot be read. Files that were just deleted are no error.
func (s *source) skip(name string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		s.unread++
		s.note(fmt.Sprintf("cannot read %s: %v", name, reason(err)))
	}
	return nil
}

// reason returns an error without the operation and the path.
func reason(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// open opens a listed file. It never waits for the other end of a pipe that has replaced it.
func (s *source) open(e *entry) (*os.File, fs.FileInfo, error) {
	var f *os.File
	var err error
	if s.root == nil {
		f, err = os.OpenFile(s.path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	} else {
		f, err = s.dirs.open(string(e.Path))
	}
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fs.ErrNotExist
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return f, info, nil
}

// sum returns the checksum of a listed file.
func (s *source) sum(e *entry, buf []byte, working func() error) ([]byte, error) {
	f, _, err := s.open(e)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = readInto(h, f, maxFileSize, buf, working)
	return h.Sum(nil), err
}

// readInto adds up to n bytes of r to a checksum, and returns their number. working is called
// regularly.
func readInto(h hash.Hash, r io.Reader, n int64, buf []byte, working func() error) (int64, error) {
	var done int64
	for done < n {
		if err := working(); err != nil {
			return done, err
		}
		m, err := r.Read(buf[:min(int64(len(buf)), n-done)])
		h.Write(buf[:m])
		done += int64(m)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// Checksum returns the SHA-256 of a local file in hex, or "" if it is no regular file, cannot be read, or ctx ends.
func Checksum(ctx context.Context, name string) string {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer func() { _ = file.Close() }() // it was only read
	defer context.AfterFunc(ctx, func() { _ = file.Close() })()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}
