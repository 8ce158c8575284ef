package staging

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/checkpoint"
)

// Target is the local directory that a fetch writes to. Its methods take slash-separated paths
// relative to that directory. ContentsOf and MakeDirectories are not safe for concurrent use.
type Target struct {
	// Submit identifies the job or array across clusters. It also names the temporary files of Move.
	Submit string
	// Dirs has the paths that are known to be real directories. Delete the entries that may be stale.
	Dirs map[string]bool
	// Created has the directories that MakeDirectories has created.
	Created map[string]bool

	root *os.Root
	read map[string]readFile // hash cache, by path
}

// NewTarget returns the Target for root, which must have been opened with an absolute path.
func NewTarget(root *os.Root) *Target {
	return &Target{root: root, Dirs: map[string]bool{}, Created: map[string]bool{}, read: map[string]readFile{}}
}

// Root returns the argument of NewTarget.
func (d *Target) Root() *os.Root { return d.root }

// Absolute returns the native, absolute form of local.
func (d *Target) Absolute(local string) string {
	return filepath.Join(d.root.Name(), filepath.FromSlash(local))
}

// Exists reports whether local is known to exist. It does not follow a link.
func (d *Target) Exists(local string) bool {
	_, err := d.root.Lstat(local)
	return err == nil
}

// IsMissing reports whether local is known not to exist. Unlike !Exists, it returns false after an
// I/O error, so use it where a wrong answer would delete or overwrite a file.
func (d *Target) IsMissing(local string) bool {
	_, err := d.root.Lstat(local)
	return MeansMissing(err)
}

// MeansMissing reports whether an error proves that a path does not exist.
func MeansMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// ObstacleTo returns the outermost link or file among dir and its parents, or "" if there is none.
func (d *Target) ObstacleTo(dir string) (found string) {
	for name := dir; name != path.Dir(name); name = path.Dir(name) {
		if info, err := d.root.Lstat(name); err == nil && !info.IsDir() {
			found = name
		}
	}
	return found
}

// readFile is a cache entry for ContentsOf.
type readFile struct {
	info     fs.FileInfo
	contents string
}

// Unchanged reports whether before and now describe one file, with the same size and time.
func Unchanged(before, now fs.FileInfo) bool {
	return os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}

// ContentsOf calls mirror.ContentsOf, and caches the hash of a large file until the file changes.
func (d *Target) ContentsOf(name string) (string, error) {
	info, err := d.root.Lstat(name)
	if err != nil {
		return "", err
	}
	if last, known := d.read[name]; known && Unchanged(last.info, info) {
		return last.contents, nil
	}
	contents, err := mirror.ContentsOf(d.root, name, math.MaxInt64)
	if err == nil && info.Size() > checkpoint.SmallFile {
		d.read[name] = readFile{info, contents}
	}
	return contents, err
}

// MakeDirectories creates a directory and its parents. It never follows a link, and returns a
// *ChangedError if a file or a link is in the way.
func (d *Target) MakeDirectories(name string) error {
	if name == "." || d.Dirs[name] {
		return nil
	}
	if err := d.MakeDirectories(path.Dir(name)); err != nil {
		return err
	}
	err := d.root.Mkdir(name, 0o777)
	if err == nil {
		d.Created[name] = true
	} else if info, statErr := d.root.Lstat(name); statErr != nil {
		return err
	} else if !info.IsDir() {
		return &ChangedError{Path: name}
	}
	d.Dirs[name] = true
	return nil
}

// Move renames an entry. If the target is on another file system, it copies the entry to a
// temporary name there first, so that the replacement is still atomic.
func (d *Target) Move(staged, local string) error {
	err := d.root.Rename(staged, local)
	if !errors.Is(err, syscall.EXDEV) {
		return err
	}
	part := path.Join(path.Dir(local), "."+d.Submit+PartSuffix)
	_ = d.root.Remove(part) // left over from an interrupted fetch
	if target, linkErr := d.root.Readlink(staged); linkErr == nil {
		err = d.root.Symlink(target, part)
	} else {
		err = d.appendRest(staged, part, os.O_CREATE|os.O_EXCL)
	}
	if err == nil {
		err = d.root.Rename(part, local)
	}
	if err != nil {
		_ = d.root.Remove(part)
		return err
	}
	return d.root.Remove(staged)
}

// Extend appends the new data to a local file instead of replacing the file, because TensorBoard
// and tail -f keep it open and would miss a replacement. It falls back to Move.
func (d *Target) Extend(staged, local string) error {
	if d.appendRest(staged, local, 0) != nil {
		return d.Move(staged, local)
	}
	return d.root.Remove(staged)
}

// appendRest appends the staged bytes that lie beyond the local file's current length, and copies
// the mode and modification time.
func (d *Target) appendRest(staged, local string, flags int) error {
	from, err := d.root.Open(staged)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	to, err := d.root.OpenFile(local, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	end, err := to.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = io.Copy(to, io.NewSectionReader(from, end, info.Size()-end))
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	// Ignore errors, because some file systems support neither modes nor times.
	_ = d.root.Chmod(local, info.Mode())
	_ = d.root.Chtimes(local, time.Time{}, info.ModTime())
	return nil
}
