package volumedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// maxDepth limits the directories that a walk holds open, so that a deep tree cannot use up the
// agent's descriptors. A path of PATH_MAX bytes cannot be deeper.
const maxDepth = 2048

// readFlags are the flags for opening a file that a user may have replaced with something else. A
// named pipe must not block the agent. A symlink must not lead the agent to a device, such as a
// terminal that could then send it signals.
const readFlags = os.O_RDONLY | unix.O_NONBLOCK | unix.O_NOFOLLOW | unix.O_NOCTTY

var (
	errLink    = errors.New("is a symbolic link or a file")
	errMount   = errors.New("is a mount point")
	errTooDeep = errors.New("is nested too deeply")
)

// dir is an open directory. Walks descend one name at a time and never follow a link, so replacing
// a path during a walk cannot lead it elsewhere.
type dir struct {
	fd    int    // opened with O_PATH
	path  string // for messages
	depth int
}

func (d dir) close() { _ = unix.Close(d.fd) }

func (d dir) failure(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: filepath.Join(d.path, name), Err: err}
}

// openParent opens the account's rc-volumes directory (Parent), which can be a symlink. It resolves
// symlinks by reading their target paths, instead of letting the kernel follow them. The kernel
// would follow a link into /proc/self/fd straight to a directory that the agent has open for
// another user.
func (o Owner) openParent() (dir, error) {
	name := Resolve(o.Home, Parent)
	if _, err := os.Lstat(name); err != nil {
		return dir{}, err
	}
	resolved, err := filepath.EvalSymlinks(name)
	if err != nil {
		// The error must not match fs.ErrNotExist, because the volumes may be on an unmounted disk.
		return dir{}, fmt.Errorf("cannot follow the link %q: %v", name, err)
	}
	fd, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return dir{}, err
	}
	root := dir{fd: fd, path: "/"}
	defer root.close()
	return root.descend(strings.Trim(resolved, "/"), dir.open)
}

// openProject opens rc-volumes/USER/PROJECT, the directory that contains s. It opens the last
// element with the open argument. The USER directory can be a mount point.
func (o Owner) openProject(s Stored, open func(dir, string) (dir, error)) (dir, error) {
	parent, err := o.openParent()
	if err != nil {
		return dir{}, err
	}
	defer parent.close()
	user, err := parent.open(s.UserDir())
	if err != nil {
		return dir{}, err
	}
	defer user.close()
	return open(user, s.Project())
}

// descend opens each element of a relative path in turn.
func (d dir) descend(path string, open func(dir, string) (dir, error)) (dir, error) {
	first, rest, more := strings.Cut(path, "/")
	if first == "" {
		first = "."
	}
	child, err := open(d, first)
	if err != nil || !more {
		return child, err
	}
	defer child.close()
	return child.descend(rest, open)
}

// open opens a subdirectory. The error can match errLink.
func (d dir) open(name string) (dir, error) {
	child := dir{path: filepath.Join(d.path, name), depth: d.depth + 1}
	if child.depth > maxDepth {
		return dir{}, fmt.Errorf("%.200q %w", child.path, errTooDeep)
	}
	var err error
	child.fd, err = unix.Openat(d.fd, name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return dir{}, fmt.Errorf("%q %w", child.path, errLink)
	}
	return child, d.failure("open", name, err)
}

// enter is like open, but returns errMount for a mount point.
func (d dir) enter(name string) (dir, error) {
	child, err := d.open(name)
	if err != nil {
		return dir{}, err
	}
	same, err := sameMount(d.fd, child.fd)
	if err == nil && same {
		return child, nil
	}
	child.close()
	if err != nil {
		return dir{}, d.failure("identify the mount of", name, err)
	}
	return dir{}, fmt.Errorf("%q %w", child.path, errMount)
}

// sameMount reports whether two open directories are on the same mount. It compares mount IDs,
// because device numbers would not reveal a bind mount.
func sameMount(a, b int) (bool, error) {
	var ids [2]unix.Statx_t
	for i, fd := range []int{a, b} {
		err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &ids[i])
		if err != nil || ids[i].Mask&unix.STATX_MNT_ID == 0 { // before Linux 5.8
			return sameMountByRename(a, b)
		}
	}
	return ids[0].Mnt_id == ids[1].Mnt_id, nil
}

// sameMountByRename reports whether two directories are on the same mount, without statx. Renaming
// "." always fails, but Linux compares the mounts first: the error is EXDEV if they differ, and
// EBUSY otherwise.
func sameMountByRename(a, b int) (bool, error) {
	err := unix.Renameat(a, ".", b, ".")
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EXDEV) {
		return errors.Is(err, unix.EBUSY), nil
	}
	return false, err
}

// reopen returns the directory as a file that can be read and locked.
func (d dir) reopen() (*os.File, error) {
	fd, err := unix.Openat(d.fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, d.failure("open", ".", err)
	}
	return os.NewFile(uintptr(fd), d.path), nil
}

func (d dir) names() ([]string, error) {
	f, err := d.reopen()
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return f.Readdirnames(-1)
}

func (d dir) lstat(name string) (stat unix.Stat_t, _ error) {
	err := unix.Fstatat(d.fd, name, &stat, unix.AT_SYMLINK_NOFOLLOW)
	return stat, d.failure("lstat", name, err)
}

func isDir(stat unix.Stat_t) bool { return stat.Mode&unix.S_IFMT == unix.S_IFDIR }
