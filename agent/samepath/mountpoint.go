package samepath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// In a sticky directory such as /tmp, a leftover mount point would keep other users from using its
// name. Directories created there are therefore temporary: each job that uses one holds a shared
// lock on it, and the last job removes it. Other mount points block nobody, and stay.

const (
	// temporaryMode marks a temporary directory: the sticky bit has no other use where only the owner
	// can write. Unlike an extended attribute, mkdir sets it atomically.
	temporaryMode = fs.ModeSticky | 0o755
	// A removal holds its lock for a few system calls, so one second of retries is ample.
	lockTries = 100
	lockPause = 10 * time.Millisecond
)

// localFileSystems are those whose directory locks all jobs can see. On NFS, a job on another host
// may be using the mount point.
var localFileSystems = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC,
	unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, zfsMagic}

const zfsMagic = 0x2fc12fc1

// modeOf returns 0 for a missing entry.
func modeOf(path string) fs.FileMode {
	info, err := os.Lstat(path)
	if err != nil {
		return 0
	}
	return info.Mode()
}

func inStickyDir(entry string) bool { return modeOf(filepath.Dir(entry)+"/.")&fs.ModeSticky != 0 }

func isMarked(mode fs.FileMode) bool {
	return mode.IsDir() && mode&fs.ModeSticky != 0 && mode&0o022 == 0
}

func isTemporary(entry string) bool { return isMarked(modeOf(entry)) && inStickyDir(entry) }

// claims are the locked temporary directories of a job.
type claims []*os.File

// claim creates a directory if the entry is missing, and locks it if it is temporary.
func (c *claims) claim(entry string) error {
	mode := fs.FileMode(0o755)
	if inStickyDir(entry) {
		mode = temporaryMode
	}
	for range lockTries {
		found := modeOf(entry)
		if found == 0 {
			if err := os.Mkdir(entry, mode); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
			continue
		}
		if mode != temporaryMode || !isMarked(found) {
			return nil
		}
		dir, err := lock(entry, unix.LOCK_SH)
		if err == nil {
			*c = append(*c, dir)
			return nil
		}
		if beingRemoved := errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, fs.ErrNotExist); !beingRemoved {
			return err
		}
		time.Sleep(lockPause)
	}
	return fmt.Errorf("another process keeps %s locked", entry)
}

// lock opens and locks a directory without waiting.
func lock(entry string, how int) (*os.File, error) {
	dir, err := os.OpenFile(entry, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(dir.Fd()), how|unix.LOCK_NB)
	if err == nil {
		err = checkSame(dir, entry)
	}
	if err != nil {
		closeAll(dir)
		return nil, err
	}
	return dir, nil
}

// checkSame returns fs.ErrNotExist if an entry is no longer the open directory.
func checkSame(dir *os.File, entry string) error {
	opened, err := dir.Stat()
	if err != nil {
		return err
	}
	named, err := os.Lstat(entry)
	if err == nil && !os.SameFile(opened, named) {
		return fs.ErrNotExist
	}
	return err
}

// RemoveLeftovers removes the empty temporary directories on the path that no job uses. If the agent
// is root, that includes those that a crashed job of another account has left.
func (p Plan) RemoveLeftovers() {
	for _, v := range p.outsideVolumes() {
		p.removeLeftoversOn(v.Point(p.Path))
	}
	p.removeLeftoversOn(p.Path)
	if p.Home.Path != "" {
		p.removeLeftoversOn(p.Home.Path)
	}
}

func (p Plan) removeLeftoversOn(path string) {
	var parent *os.File
	var name string
	_ = p.AsAccount(func() error { // an error means that there is nothing to remove
		_, err := walk("", path, func(entry, _ string) error {
			if !isTemporary(entry) {
				return nil
			}
			name = filepath.Base(entry)
			parent, _ = openPath(filepath.Dir(entry))
			return fs.SkipAll
		})
		return err
	})
	if parent != nil {
		defer closeAll(parent)
		removeUnused(parent, name)
	}
}

// removeUnused may run as root, so it follows no links and deletes only empty directories.
func removeUnused(parent *os.File, name string) {
	var disk unix.Statfs_t
	isLocal := unix.Fstatfs(int(parent.Fd()), &disk) == nil && slices.Contains(localFileSystems, uint32(disk.Type))
	entry := filepath.Join(fdPath(parent), name)
	if !isLocal || !isTemporary(entry) {
		return
	}
	dir, err := lock(entry, unix.LOCK_EX)
	if err != nil {
		return
	}
	defer closeAll(dir)
	children, _ := dir.Readdirnames(maxSiblings)
	for _, child := range children {
		removeUnused(dir, child)
	}
	_ = unix.Rmdir(entry) // fails if it contains files
}

// MountPointBelow creates the mount point for a container that has the host directory dir at target,
// above the plan's path. The engine would create it as root. The caller must run as the job's account.
func (p Plan) MountPointBelow(dir, target string) (*Mount, error) {
	m := &Mount{plan: p, path: strings.TrimPrefix(p.Path, target)}
	point, err := walk(dir, m.path, func(entry, _ string) error {
		entry = filepath.Join(dir, entry)
		if err := m.claims.claimUnexposed(entry, nil); err != nil {
			return err
		}
		if modeOf(entry)&fs.ModeSymlink != 0 {
			return errors.New("the path contains a symbolic link on the host")
		}
		return nil
	})
	if err == nil {
		m.root, err = openPath(dir)
	}
	if err == nil {
		m.target, err = openPath(dir + point)
	}
	if err != nil {
		m.closeFiles()
		return nil, err
	}
	return m, nil
}

// claimUnexposed is claim for an entry that no other user can replace. Otherwise it returns errExposed.
func (c *claims) claimUnexposed(entry string, o owners) error {
	if o.isExposed(entry) {
		return exposedError(entry)
	}
	if err := c.claim(entry); err != nil {
		return err
	}
	// In a sticky directory, another user may have created the entry first.
	if inStickyDir(entry) {
		stat, err := o.lstat(entry)
		if isOwn := err == nil && o.trusts(stat.Uid); !isOwn && !o.isPrivate(filepath.Dir(entry)) {
			return exposedError(entry)
		}
	}
	return nil
}
