package samepath

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/internal/text/slashpath"
)

// maxSiblings limits the entries of a directory that is covered. Each takes a mount, and about 0.1 ms.
const maxSiblings = 5000

// coverBytes is the size of a cover's tmpfs, by which isCover recognizes it.
const coverBytes = 1 << 20

// tempDirs must stay writable, so they are never covered.
var tempDirs = []string{"/tmp", "/var/tmp"}

// mounter carries out a plan in the helper.
type mounter struct {
	Plan
	owners   owners
	claims   claims
	readOnly []string // see Mount.ReadOnly
	outside  []mountedVolume
	earlier  map[string]mountedVolume // see order.Earlier
}

// mount carries out the plan in the mount namespace of this thread.
func (m *mounter) mount() error {
	m.Plan = m.existing()
	if m.Path != "" {
		if err := m.Check(); err != nil {
			return err
		}
	}
	// Later mounts of the host arrive, and ours never leave.
	if unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "") != nil {
		return m.cannotMount(errNoRight)
	}
	inside, outside, err := m.cloneVolumes()
	if err != nil {
		return err
	}
	for _, t := range inside {
		if err := m.mountInside(t); err != nil {
			return err
		}
	}
	if m.Path == "" {
		return nil
	}
	if err := m.mountHome(); err != nil {
		return err
	}
	project, err := m.mountProject()
	if err != nil {
		return err
	}
	return m.mountOutside(outside, project)
}

// mountProject shows the job's directory at its path, and returns that path without symbolic links.
func (m *mounter) mountProject() (string, error) {
	point, err := walk("", m.Path, m.secure)
	if err != nil {
		return "", err
	}
	if err := m.checkAt(point); err != nil {
		return "", err
	}
	if onlyVolumeLost := len(m.earlier) > 0 && idOf(point) == idOf(m.Directory); onlyVolumeLost {
		return point, nil
	}
	m.unbind(point)
	return point, attach(m.Directory, point, unix.MS_BIND|unix.MS_REC)
}

// checkAt is Check for the place to which symbolic links lead.
func (p Plan) checkAt(path string) error {
	p.Path = path
	return p.Check()
}

// secure ensures that an entry of the path exists, and that no other user can replace it.
func (m *mounter) secure(entry, rest string) error {
	if _, err := os.Lstat(entry); err != nil {
		if err := m.checkAt(filepath.Join(entry, rest)); err != nil {
			return err
		}
	}
	err := m.claims.claimUnexposed(entry, m.owners)
	// ENOENT occurs in a directory that a cover still shows after its deletion on the host.
	cannotCreate := errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) || errors.Is(err, unix.ENOENT)
	if cannotCreate || errors.Is(err, errExposed) {
		if dir := filepath.Dir(entry); unix.Access(dir, unix.W_OK|unix.X_OK) == nil {
			if m.needsWritableParent(entry) {
				return err
			}
			m.readOnly = append(m.readOnly, dir)
		}
		err = m.cover(entry, rest)
	}
	if err != nil {
		return err
	}
	if info, err := os.Stat(entry); err != nil || !info.IsDir() {
		return fmt.Errorf("%s is not a directory on the host", entry)
	}
	return nil
}

// needsWritableParent reports whether the job is better off without its path than with a cover over
// the entry's directory. A scratch directory is covered only to get past another job's mount point.
func (p Plan) needsWritableParent(entry string) bool {
	const scratch = fs.ModeSticky | 0o002
	dir := filepath.Dir(entry)
	if p.Needed[dir] != "" || slices.Contains(tempDirs, dir) {
		return true
	}
	return modeOf(dir)&scratch == scratch && !isTemporary(entry)
}

// attach mounts at a resolved path, and fails if a symbolic link has appeared in it since. The account
// could otherwise mount over /proc or /etc, which the privileged helper trusts.
func attach(from, point string, flags uintptr) error {
	dir, err := openWithoutLinks(point)
	if err != nil {
		return err
	}
	defer closeAll(dir)
	return os.NewSyscallError("mount", unix.Mount(from, fdPath(dir), "", flags, ""))
}

// bind recursively bind-mounts from at to. It avoids triggering an automount at from, because that
// server may be down and the job may need nothing from it.
func bind(from, to string) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, from, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE|unix.AT_NO_AUTOMOUNT)
	if err != nil { // Linux before 5.2 lacks open_tree
		return os.NewSyscallError("mount", unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, ""))
	}
	defer func() { _ = unix.Close(tree) }()
	return os.NewSyscallError("mount", unix.MoveMount(tree, "", unix.AT_FDCWD, to, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

func isCover(dir string) bool {
	var disk unix.Statfs_t
	isTmpfs := unix.Statfs(dir, &disk) == nil && disk.Type == unix.TMPFS_MAGIC
	return isTmpfs && disk.Flags&unix.ST_RDONLY != 0 && disk.Blocks*uint64(disk.Bsize) == coverBytes
}

// unbind removes a host directory from a cover, so that the next mount attaches to the cover itself.
// Otherwise deleting the host directory would detach that mount.
func (p Plan) unbind(dir string) {
	own, _ := filepath.EvalSymlinks(p.Directory)
	// An ancestor of the job's directory is still needed, and is never empty enough to be deleted.
	if isCover(filepath.Dir(dir)) && !slashpath.Within(own, dir) {
		_ = unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // fails for the cover's own directories
	}
}

// cover replaces the directory of an entry by a read-only one, in which the same entries are bind
// mounts that nobody on the host can redirect. It adds the entry and rest if they are missing.
func (p Plan) cover(entry, rest string) (err error) {
	dir, next := filepath.Dir(entry), filepath.Base(entry)
	entries, err := siblings(dir)
	if err != nil {
		return err
	}
	// The cover is built on the one directory that exists for sure, and that the account cannot replace. While it
	// is unbindable, the mounts of the entries do not copy it.
	stage := p.Directory
	if err := unix.Mount("rc", stage, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, fmt.Sprint("mode=755,size=", coverBytes)); err != nil {
		return errNoRight
	}
	defer func() {
		if err != nil { // after a failed remount, the job still uses this namespace
			_ = unix.Unmount(stage, unix.MNT_DETACH)
		}
	}()
	if err := unix.Mount("", stage, "", unix.MS_UNBINDABLE, ""); err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		if name == next && !leadsOn(entry, rest) {
			continue
		}
		err := repeat(filepath.Join(dir, name), filepath.Join(stage, name), e.Type())
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.EACCES) {
			return fmt.Errorf("that would hide %s: %w", filepath.Join(dir, name), err)
		}
	}
	if _, err := os.Lstat(filepath.Join(stage, next)); err != nil {
		if err := os.MkdirAll(filepath.Join(stage, next, filepath.Join("/", rest)), 0o755); err != nil {
			return err
		}
	}
	const readOnly = unix.MS_REMOUNT | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV
	if err := cmp.Or(unix.Mount("", stage, "", readOnly, ""), unix.Mount("", stage, "", unix.MS_PRIVATE, "")); err != nil {
		return os.NewSyscallError("mount", err)
	}
	if dir != "/" {
		p.unbind(dir)
		return attach(stage, dir, unix.MS_MOVE)
	}
	return changeRoot(stage)
}

// leadsOn reports whether the path continues through the host's entry. A cover ignores anything else
// of that name, so that other users cannot block the path with a file or redirect its last entry.
func leadsOn(entry, rest string) bool {
	info, err := os.Stat(entry)
	return rest != "" && err == nil && info.IsDir()
}

// siblings returns the entries of a directory, or none if the account cannot enter it.
func siblings(dir string) ([]fs.DirEntry, error) {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) == nil && disk.Type == unix.AUTOFS_SUPER_MAGIC {
		return nil, automounterError(dir)
	}
	switch entries, err := os.ReadDir(dir); {
	case unix.Access(dir, unix.X_OK) != nil, errors.Is(err, fs.ErrNotExist):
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
