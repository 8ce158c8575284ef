package samepath

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxSiblings limits the entries of a directory that is covered. Each takes a mount, and about 0.1 ms.
const maxSiblings = 5000

// mount shows the directory at its path, in the mount namespace of this process.
func (p Plan) mount() error {
	p = p.existing()
	if err := p.Check(); err != nil {
		return err
	}
	parent, rest, err := resolve(p.Path)
	if err != nil {
		return err
	}
	p.Path = filepath.Join(parent, rest)
	if err := p.Check(); err != nil {
		return err
	}
	// Later mounts of the host arrive, and ours never leave.
	if unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "") != nil {
		return errNoRight
	}
	switch {
	case rest == "":
	case unix.Access(parent, unix.W_OK|unix.X_OK) == nil:
		// A cover would be read-only. The mount point stays, because its removal would detach other jobs.
		err = os.MkdirAll(p.Path, 0o777)
	default:
		err = p.cover(parent, rest)
	}
	if err != nil {
		return err
	}
	return bind(p.Directory, p.Path)
}

func bind(from, to string) error {
	return os.NewSyscallError("mount", unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, ""))
}

// resolve divides a path into the deepest directory that the account can find, without links, and the rest.
func resolve(path string) (dir, rest string, err error) {
	dir, rest = "/", path[1:]
	for rest != "" {
		name, below, _ := strings.Cut(rest, "/")
		next := filepath.Join(dir, name)
		if _, err := os.Lstat(next); err != nil {
			break
		}
		if isPlanted(next) {
			return "", "", fmt.Errorf("another account of the host could replace %s", next)
		}
		if dir, err = filepath.EvalSymlinks(next + "/."); err != nil {
			return "", "", fmt.Errorf("%s is no directory on the host", next)
		}
		rest = below
	}
	return dir, rest, nil
}

// isPlanted reports whether another user has created an entry in a directory such as /tmp. That user could
// remove the mount point, and give the job other files. The owner of the directory is trusted.
func isPlanted(path string) bool {
	var dir, entry unix.Stat_t
	if unix.Stat(filepath.Dir(path), &dir) != nil || unix.Lstat(path, &entry) != nil {
		return true
	}
	return dir.Mode&unix.S_IWOTH != 0 && !slices.Contains([]uint32{0, dir.Uid, uint32(os.Getuid())}, entry.Uid)
}

// cover replaces a directory by a read-only one with the same entries, and with the directories of rest.
func (p Plan) cover(dir, rest string) error {
	entries, err := siblings(dir)
	if err != nil {
		return err
	}
	// The cover is built on the one directory that exists for sure, and that the account cannot replace. While it
	// is unbindable, the mounts of the entries do not copy it.
	stage := p.Directory
	if err := unix.Mount("rc", stage, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755,size=1m"); err != nil {
		return errNoRight
	}
	if err := cmp.Or(unix.Mount("", stage, "", unix.MS_UNBINDABLE, ""), os.MkdirAll(filepath.Join(stage, rest), 0o755)); err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		err := repeat(filepath.Join(dir, name), filepath.Join(stage, name), e.Type())
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.EACCES) {
			return fmt.Errorf("that would hide %s: %w", filepath.Join(dir, name), err)
		}
	}
	const readOnly = unix.MS_REMOUNT | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV
	if err := cmp.Or(unix.Mount("", stage, "", readOnly, ""), unix.Mount("", stage, "", unix.MS_PRIVATE, "")); err != nil {
		return os.NewSyscallError("mount", err)
	}
	if dir != "/" {
		return os.NewSyscallError("mount", unix.Mount(stage, dir, "", unix.MS_MOVE, ""))
	}
	return changeRoot(stage)
}

// siblings returns the entries of a directory, or none if the account cannot enter it.
func siblings(dir string) ([]fs.DirEntry, error) {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) == nil && disk.Type == unix.AUTOFS_SUPER_MAGIC {
		return nil, fmt.Errorf("that would hide the automounter of %s", dir)
	}
	switch entries, err := os.ReadDir(dir); {
	case unix.Access(dir, unix.X_OK) != nil:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("that would hide the entries of %s, which its account cannot list", dir)
	case len(entries) > maxSiblings:
		return nil, fmt.Errorf("%s has more than %d entries on the host", dir, maxSiblings)
	default:
		return entries, nil
	}
}

// repeat makes an entry visible under a second path.
func repeat(from, to string, kind fs.FileMode) (err error) {
	switch kind {
	case fs.ModeSymlink:
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(target, to)
	case fs.ModeDir:
		err = os.Mkdir(to, 0)
	default:
		err = os.WriteFile(to, nil, 0)
	}
	if err != nil {
		return err
	}
	return bind(from, to)
}

// changeRoot does not use chroot, after which the job could create no user namespace.
func changeRoot(dir string) error {
	if err := os.Chdir(dir); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return os.NewSyscallError("pivot_root", err)
	}
	return os.NewSyscallError("unmount", unix.Unmount(".", unix.MNT_DETACH))
}
