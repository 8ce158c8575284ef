package volumedir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// usedFile is an empty file in a SideDir. Its modification time records when a job last used the
// volume.
const usedFile = "used"

// Found is a directory that List has found.
type Found struct {
	Stored
	Inode uint64
	// Used is the later of the directory's last change and the last MarkUsed.
	Used time.Time
}

// List returns up to limit directories in Parent/userDir, or those of all users if userDir is "".
// It reads no directory inside a volume. After an error, the result contains what was readable.
func (o Owner) List(userDir string, limit int) (found []Found, _ error) {
	parent, err := o.openParent()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer parent.close()
	var visit func(d dir, at string) error
	visit = func(d dir, at string) (err error) {
		names := []string{userDir}
		if at != Parent || userDir == "" {
			names, err = d.names()
		}
		slices.Sort(names)
		for _, name := range names {
			if len(found) >= limit {
				break
			}
			if d.depth == parent.depth+2 {
				f, ok, statErr := d.describe(path.Join(at, name))
				if ok {
					found = append(found, f)
				}
				err = cmp.Or(err, statErr)
				continue
			}
			child, childErr := d.open(name)
			if childErr == nil {
				childErr = visit(child, path.Join(at, name))
				child.close()
			}
			if name != "lost+found" && !isAbsent(childErr) {
				err = cmp.Or(err, childErr)
			}
		}
		return err
	}
	err = visit(parent, Parent)
	return found, err
}

// isAbsent reports whether err means that a path is missing, or is a symlink or a file instead of a
// directory.
func isAbsent(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, errLink) }

// describe returns the Found entry for name, which is a path relative to the home directory. d must
// be its parent. It returns false if name is not a Stored directory.
func (d dir) describe(name string) (Found, bool, error) {
	s, ok := ParseStored(name)
	if !ok || !isText(name) || !isText(s.User()) {
		return Found{}, false, nil
	}
	stat, err := d.lstat(path.Base(name))
	if isAbsent(err) {
		return Found{}, false, nil
	} else if err != nil || !isDir(stat) {
		return Found{}, false, err
	}
	f := Found{Stored: s, Inode: stat.Ino, Used: time.Unix(stat.Mtim.Unix())}
	if side, err := d.open(path.Base(SideDir(s.Volume))); err == nil {
		defer side.close()
		if used, err := side.lstat(usedFile); err == nil && used.Mtim.Nano() > stat.Mtim.Nano() {
			f.Used = time.Unix(used.Mtim.Unix())
		}
	}
	return f, true, nil
}

// isText reports whether name is valid UTF-8 without control characters, as is required of a
// volume's directory. A job can create directories with other names, which the agent protocol may
// be unable to transmit.
func isText(name string) bool {
	return utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// Size is the result of Measure.
type Size struct {
	Files, Bytes int64     // of regular files
	DiskBytes    int64     // allocated
	Modified     time.Time // the latest change
	Partial      bool      // something was unreadable
}

// Measure returns the total size of the files in s. It follows no symlinks, and enters no mounts
// inside s.
func (o Owner) Measure(ctx context.Context, s Stored) (size Size, _ error) {
	project, err := o.openProject(s, dir.open)
	if err != nil {
		return size, err
	}
	defer project.close()
	top, err := project.open(path.Base(s.Dir))
	if err != nil {
		return size, err
	}
	defer top.close()
	top.measure(ctx, &size)
	return size, context.Cause(ctx)
}

func (d dir) measure(ctx context.Context, size *Size) {
	names, err := d.names()
	size.Partial = size.Partial || err != nil
	for _, name := range names {
		if ctx.Err() != nil {
			return
		}
		if err := d.measureEntry(ctx, name, size); err != nil && !isAbsent(err) && !errors.Is(err, errMount) {
			size.Partial = true
		}
	}
}

func (d dir) measureEntry(ctx context.Context, name string, size *Size) error {
	const blockBytes = 512 // the unit of st_blocks
	stat, err := d.lstat(name)
	if err != nil {
		return err
	}
	if isDir(stat) {
		child, err := d.enter(name)
		if err != nil {
			return err
		}
		defer child.close()
		child.measure(ctx, size)
	} else if stat.Mode&unix.S_IFMT == unix.S_IFREG {
		size.Files++
		size.Bytes += stat.Size
	}
	size.DiskBytes += stat.Blocks * blockBytes
	if modified := time.Unix(stat.Mtim.Unix()); modified.After(size.Modified) {
		size.Modified = modified
	}
	return nil
}

// MarkUsed records that a job uses the volume s now. It creates nothing if the volume is missing.
func (o Owner) MarkUsed(s Stored) error {
	project, err := o.openProject(s, dir.open)
	if err != nil {
		return err
	}
	defer project.close()
	if _, err := project.lstat(path.Base(s.Dir)); err != nil {
		return err
	}
	name := path.Base(SideDir(s.Dir))
	_ = unix.Mkdirat(project.fd, name, 0o777) // open reports the error
	side, err := project.open(name)
	if err != nil {
		return err
	}
	defer side.close()
	_ = unix.Mknodat(side.fd, usedFile, unix.S_IFREG|0o666, 0) // the file may already exist
	return side.failure("touch", usedFile, unix.UtimesNanoAt(side.fd, usedFile, nil, unix.AT_SYMLINK_NOFOLLOW))
}
