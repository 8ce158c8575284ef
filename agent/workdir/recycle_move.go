package workdir

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/room"
)

// Nothing that a job changed may reach another job, so only regular files are moved. The draft gets
// new directories, because their stamps do not cover ACLs, extended attributes or inode flags, and
// a process may still have one open.

// mover is a visitor that moves the untouched inputs of a directory to the same paths in a draft.
type mover struct {
	base baseline
	more func() bool // false ends the walk, without an error
	into []int       // the draft's open directories, outermost first

	paths  map[string]bool // everything in the draft
	stamps pathSet         // the stampKey of each moved file
	size   room.Space      // of the moved files

	beforeRename func(*node) // set by tests
}

var errEnough = errors.New("no more files are wanted")

// moveAll moves files from one directory to another, which must be empty.
func (m *mover) moveAll(ctx context.Context, from, to string) error {
	top, err := openAt(unix.AT_FDCWD, to, dirFlags)
	if err != nil {
		return err
	}
	m.into, m.paths = []int{top}, map[string]bool{}
	defer func() {
		for _, fd := range m.into {
			_ = unix.Close(fd) // a directory has nothing to flush
		}
	}()
	if err := walk(ctx, from, m); !errors.Is(err, errEnough) {
		return err
	}
	return nil
}

func (m *mover) enter(n *node) (bool, error) {
	if len(m.paths) >= maxDraftFiles || !m.more() {
		return false, errEnough
	}
	if m.base.provenanceOf(n.path, stampOf(&n.stat)) != input {
		return false, nil
	}
	parent := m.into[len(m.into)-1]
	switch n.stat.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		// Keep a cache's marker, or the job's files in that cache would become results.
		if slices.Contains(cacheMarks[:], n.name) {
			return false, nil
		}
		return false, m.moveFile(n, parent)
	case unix.S_IFDIR:
		if err := unix.Mkdirat(parent, n.name, 0o700); err != nil {
			return false, err
		}
		fd, err := openAt(parent, n.name, dirFlags)
		if err != nil {
			return false, err
		}
		m.into, m.paths[n.path] = append(m.into, fd), true
		return true, nil
	}
	return false, nil
}

func (m *mover) leave(*node) error {
	fd := m.into[len(m.into)-1]
	m.into = m.into[:len(m.into)-1]
	return unix.Close(fd)
}

// moveFile moves a file whose stamp matched the baseline, unless another process has it open.
func (m *mover) moveFile(n *node, into int) error {
	fd, err := openAt(n.parent, n.name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC)
	if err != nil {
		return nil // the file stays
	}
	defer func() { _ = unix.Close(fd) }() // ends the file lease
	// Linux grants a write lease only if no other descriptor or mapping of the file exists, through
	// which a process could change it during the next job. Until the lease ends, opens block.
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return nil
	}
	var before, after unix.Stat_t
	attributes := attributeBytes(fd)
	if unix.Fstat(fd, &before) != nil || stampOf(&before) != stampOf(&n.stat) || before.Nlink != 1 {
		return nil
	}
	if m.beforeRename != nil {
		m.beforeRename(n)
	}
	if unix.Renameat(n.parent, n.name, into, n.name) != nil {
		return nil
	}
	// The rename has overwritten the ctime, so look for changes since the last check in other ways.
	err = unix.Fstatat(into, n.name, &after, unix.AT_SYMLINK_NOFOLLOW)
	if err == nil && equalExceptCtime(&before, &after) && attributeBytes(fd) == attributes {
		if !hasWriteLease(fd) {
			// Delete the input, as stripping would. Moving it back would change its ctime, and make it a result.
			return unix.Unlinkat(into, n.name, 0)
		}
		m.paths[n.path] = true
		m.size = m.size.Plus(room.Space{Bytes: after.Size, Files: 1})
		m.stamps.add(stampKey(n.path, &after))
		return nil
	}
	if err := unix.Renameat2(into, n.name, n.parent, n.name, unix.RENAME_NOREPLACE); err != nil { // it may be a result now
		return fmt.Errorf("restore %q, which changed while it was moved: %w", n.path, err)
	}
	return nil
}

func equalExceptCtime(a, b *unix.Stat_t) bool {
	sameAccess := a.Mode == b.Mode && a.Uid == b.Uid && a.Gid == b.Gid && a.Nlink == b.Nlink
	return sameAccess && stampOf(a).sameData(stampOf(b))
}

// attributeBytes returns the total length of the names of a file's extended attributes, which
// include its ACL. It returns -1 if they cannot be listed.
func attributeBytes(fd int) int {
	size, err := unix.Flistxattr(fd, nil)
	if err != nil {
		return -1
	}
	return size
}

// hasWriteLease reports whether no process has tried to open the file since fd got its lease.
func hasWriteLease(fd int) bool {
	lease, err := unix.FcntlInt(uintptr(fd), unix.F_GETLEASE, 0)
	return err == nil && lease == unix.F_WRLCK
}
