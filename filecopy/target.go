package filecopy

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"rcd/internal/disk/filelock"
)

// target is an open destination.
type target struct {
	path string
	// root is the directory that is copied to, or the directory of the file with this name.
	root *os.Root
	file string
	// A new directory is created as stage in parent, and renamed when it is complete.
	parent      *os.Root
	stage, name string
	resumed     bool     // stage has files of another copy
	using       *os.File // is stage, with a shared lock
}

// openTarget finds the destination like cp: an existing directory, or a path that ends with a slash,
// is a directory to copy into. Otherwise the path is the new name. If name is empty, the contents of
// a directory are copied, and the path is their directory. An empty path is the working directory.
//
// If the user has chosen the name, a link to a directory that has this name is followed.
func openTarget(to, name string, isDir, chosen bool) (*target, error) {
	to, err := expandHome(to)
	if err != nil {
		return nil, err
	}
	if to == "" {
		to = "."
	}
	info, err := os.Stat(to)
	if err == nil && !info.IsDir() && !info.Mode().IsRegular() || isOpenFile(to) {
		return nil, targetError("%s is a device, a pipe or a socket", to)
	}
	if link, linkErr := os.Readlink(filepath.Clean(to)); err != nil && linkErr == nil && (isDir || os.IsPathSeparator(to[len(to)-1])) {
		return nil, targetError("%s is a link to %s: %v; remove the link, or choose another destination", filepath.Clean(to), link, reason(err))
	}
	exists := err == nil && info.IsDir()
	into := exists || os.IsPathSeparator(to[len(to)-1])
	switch {
	case name == "" && !isDir:
		return nil, &userError{"the source is not a directory; remove the trailing slash", nil}
	case name == "" && exists:
		root, err := os.OpenRoot(to)
		return &target{path: to, root: root}, err
	case name != "" && into:
		to = filepath.Join(to, name)
	}
	dir, base := filepath.Split(filepath.Clean(to))
	if base == "" || base == "." || base == ".." {
		return nil, &userError{fmt.Sprintf("%q is not a valid new name", to), nil}
	}
	if dir == "" {
		dir = "."
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	parent, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	t := &target{path: filepath.Clean(to), root: parent, file: base}
	there, err := parent.Lstat(base)
	switch {
	case err == nil && isDir && there.Mode().Type() == fs.ModeSymlink:
		defer parent.Close()
		link, _ := parent.Readlink(base) // only for the message
		if !chosen {
			return nil, targetError("%s is a link to %s; name the source without a pattern to copy through it", t.path, link)
		}
		t.file = ""
		if t.root, err = os.OpenRoot(t.path); err != nil {
			return nil, targetError("%s is a link to %s: %v; remove the link, or choose another destination", t.path, link, reason(err))
		}
		return t, nil
	case err == nil && there.IsDir() != isDir && (isDir || there.IsDir()):
		parent.Close()
		if isDir {
			return nil, targetError("%s exists and is not a directory", t.path)
		}
		return nil, targetError("%s is a directory", t.path)
	case !isDir:
		return t, nil
	case err == nil:
		defer parent.Close()
		t.file = ""
		t.root, err = parent.OpenRoot(base)
		return t, err
	}
	t.file, t.parent, t.name, t.stage = "", parent, base, partName(base, 0)
	if err := t.openStage(); err != nil {
		parent.Close()
		return nil, err
	}
	return t, nil
}

// isOpenFile reports whether a name is a link to an open file of the process, such as /dev/stdout.
// Replacing the link would break it for all processes of the machine.
func isOpenFile(name string) bool {
	to, err := os.Readlink(name)
	return err == nil && strings.HasPrefix(to, "/proc/")
}

func (t *target) openStage() error {
	info, err := t.parent.Lstat(t.stage)
	if err == nil && !info.IsDir() {
		err = t.parent.Remove(t.stage) // a file with this name was copied before
	}
	if t.resumed = err == nil && info != nil && info.IsDir(); !t.resumed {
		if err := t.parent.Mkdir(t.stage, 0o700); err != nil {
			return err
		}
	}
	if t.root, err = t.parent.OpenRoot(t.stage); err != nil {
		return err
	}
	if t.using, err = t.root.Open("."); err == nil {
		filelock.ShareDir(t.using)
	}
	return err
}

// interrupted reports whether the new directory has files of a copy that has not ended. Those of copies that still run, or that
// have ended since, belong there. If it returns true, no other copy can begin there until share.
func (t *target) interrupted() bool {
	if !t.resumed {
		return false
	}
	if filelock.TryReadable(t.using) && t.is(t.stage) {
		return true
	}
	filelock.ShareDir(t.using) // a failed attempt has released the lock
	return false
}

// is reports whether the new directory has this name.
func (t *target) is(name string) bool {
	mine, err := t.root.Stat(".")
	if err != nil {
		return false
	}
	there, err := t.parent.Lstat(name)
	return err == nil && os.SameFile(mine, there)
}

// commit gives a new directory its name, unless another copy to the same directory has done that.
func (t *target) commit() error {
	if t.parent == nil || t.is(t.name) {
		return nil
	}
	err := t.parent.Rename(t.stage, t.name)
	if err != nil && t.is(t.name) {
		return nil
	}
	return err
}

func (t *target) close() {
	if t.using != nil {
		t.using.Close()
	}
	t.root.Close()
	if t.parent != nil {
		t.parent.Close()
	}
}

// expandHome replaces ~ at the start, because the local shell does not do it for a remote path.
func expandHome(name string) (string, error) {
	if name == "" || name[0] != '~' || len(name) > 1 && !os.IsPathSeparator(name[1]) {
		return name, nil
	}
	home, err := os.UserHomeDir()
	return home + name[1:], err
}

// dirs opens the directories below a root. Successive files are mostly in the same directory.
type dirs struct {
	root *os.Root
	path string
	dir  *os.Root // of path, or nil
}

// of returns the directory of a path, and the last part of the path. The directory is valid until
// the next call.
func (d *dirs) of(name string) (*os.Root, string, error) {
	dir, base := path.Split(name)
	if dir == "" {
		return d.root, base, nil
	}
	if d.dir == nil || d.path != dir {
		d.close()
		sub, err := d.root.OpenRoot(strings.TrimSuffix(dir, "/"))
		if err != nil {
			return nil, "", err
		}
		d.path, d.dir = dir, sub
	}
	return d.dir, base, nil
}

// open opens a file for reading, without waiting for the other end of a pipe.
func (d *dirs) open(name string) (*os.File, error) {
	dir, base, err := d.of(name)
	if err != nil {
		return nil, err
	}
	return dir.OpenFile(base, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

func (d *dirs) close() {
	if d.dir != nil {
		d.dir.Close()
		d.dir = nil
	}
}

const (
	partSuffix = ".rc-part"
	// maxParts limits the copies to one destination at the same time.
	maxParts = 4
	// maxPartBase limits the part of the original name, because names have a maximum of 255 bytes.
	maxPartBase = 200
)

// partName returns the name under which a file or a new directory is collected. The next copy to the
// same destination finds it there.
func partName(name string, n int) string {
	for len(name) > maxPartBase {
		_, last := utf8.DecodeLastRuneInString(name)
		name = name[:len(name)-last]
	}
	if n > 0 {
		return fmt.Sprintf(".%s.%d%s", name, n, partSuffix)
	}
	return "." + name + partSuffix
}

// isPart reports whether a name is one of partName.
func isPart(name string) bool {
	return strings.HasPrefix(name, ".") && strings.HasSuffix(name, partSuffix)
}

// part is the file that collects the data for a destination. Only the process that has locked it
// writes to it.
type part struct {
	*os.File
	name, dest string
	others     []string // parts of copies that were still running
}

// openPart opens and locks the file for a destination in dir. It contains what an earlier copy has
// received, even if that copy is still running: its client may have failed without notice.
func openPart(dir *os.Root, dest string) (*part, error) {
	var earlier *os.File
	defer func() {
		if earlier != nil {
			earlier.Close()
		}
	}()
	p := &part{dest: dest}
	for n := 0; n < maxParts; {
		p.name = partName(dest, n)
		f, err := openRegular(dir, p.name)
		if err != nil {
			return nil, err
		}
		if !filelock.TryReadable(f) {
			if earlier != nil {
				earlier.Close()
			}
			earlier = f
			p.others = append(p.others, p.name)
			n++
			continue
		}
		// The owner may have renamed it to its destination before it released the lock.
		mine, err := f.Stat()
		if err != nil {
			f.Close()
			return nil, err
		}
		if now, err := dir.Lstat(p.name); err != nil || !os.SameFile(mine, now) {
			f.Close()
			continue
		}
		p.File = f
		if earlier != nil {
			err := replaceContents(f, earlier)
			if err == nil {
				_, err = f.Seek(0, io.SeekStart)
			}
			if err != nil {
				f.Close()
				return nil, err
			}
		}
		return p, nil
	}
	return nil, targetError("other copies to %s are still running", dest)
}

// openRegular opens or creates a file that only this user can read. Anything else with this name is
// deleted, such as a file of another user, who could read what is written to it.
func openRegular(dir *os.Root, name string) (*os.File, error) {
	if info, err := dir.Lstat(name); err == nil && !isPrivate(info) {
		if err := dir.RemoveAll(name); err != nil {
			return nil, err
		}
	}
	return dir.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
}

// replaceContents copies a file into another one. Where the file system supports it, they share
// their blocks.
func replaceContents(to, from *os.File) error {
	if err := to.Truncate(0); err != nil {
		return err
	}
	if _, err := to.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, err := io.Copy(to, from)
	return err
}

// shorten is Truncate, unless the file has this size. After a truncation to 0, ext4 starts to write the
// whole file to the disk when it is closed, and the close waits for that.
func (p *part) shorten(size int64) error {
	if info, err := p.Stat(); err == nil && info.Size() == size {
		return nil
	}
	return p.Truncate(size)
}

// commit sets the permissions and the time, and renames the file to its destination in dir. optional
// selects the errors of the first two that count.
func (p *part) commit(dir *os.Root, mode fs.FileMode, modified time.Time, optional func(error) error) error {
	if err := p.flush(); err != nil {
		return err
	}
	if err := optional(p.Chmod(mode)); err != nil {
		return err
	}
	err := optional(dir.Chtimes(p.name, modified, modified))
	if err == nil {
		err = dir.Rename(p.name, p.dest)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return targetError("another copy to %s finished first", p.dest)
	}
	if err != nil {
		return err
	}
	for _, name := range p.others {
		_ = dir.Remove(name) // their copies were replaced by this one
	}
	return nil
}

// LeadsOut reports whether a link at a path below the destination can lead out of it. A ".." after a
// name counts, because that name can be a link itself.
func LeadsOut(link, target string) bool {
	if strings.HasPrefix(target, "/") || filepath.VolumeName(target) != "" {
		return true
	}
	depth := strings.Count(link, "/")
	for part := range strings.SplitSeq(filepath.ToSlash(target), "/") {
		switch part {
		case "", ".":
		case "..":
			if depth--; depth < 0 {
				return true
			}
		default:
			depth = 0
		}
	}
	return false
}
