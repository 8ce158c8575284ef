package volumedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/filelock"
)

// This file deletes the files of managed volumes. Their paths have the form
// rc-volumes/USER/PROJECT/NAME. It never follows a symlink below rc-volumes, and never enters a
// mount at or below the PROJECT directory, because either can lead to another volume. It creates no
// files, so it works on a full disk.

// CheckClear runs the checks that Clear makes before it deletes anything, and returns their error.
// It changes nothing.
func (o Owner) CheckClear(ctx context.Context, s Stored, below string) error {
	parent, err := o.openDeletable(ctx, s, below)
	if err == nil {
		parent.close()
	}
	return err
}

// Clear deletes files in s. below is the clean relative path to delete, or "." for all contents of
// s. The error matches fs.ErrNotExist if there is no such path.
func (o Owner) Clear(ctx context.Context, s Stored, below string) error {
	parent, err := o.openDeletable(ctx, s, below)
	if err != nil {
		return err
	}
	defer parent.close()
	name := path.Base(path.Join(s.Dir, below))
	if below == "." {
		return explain(parent.empty(ctx, name))
	}
	parent.makeWritable()
	return explain(parent.remove(ctx, name))
}

// Remove deletes the directory s and, for a live volume, rc's records about it. If Remove is
// interrupted, calling it again resumes the deletion. The error matches fs.ErrNotExist if there was
// nothing left to delete.
func (o Owner) Remove(ctx context.Context, s Stored) error {
	if !s.isUsable() {
		return o.removeDir(ctx, s)
	}
	restErr := o.removeDir(ctx, s.whileDeleting())
	noRest := errors.Is(restErr, fs.ErrNotExist) || errors.Is(restErr, unix.ENAMETOOLONG)
	if restErr != nil && !noRest {
		return restErr
	}
	err := o.removeDir(ctx, s)
	if errors.Is(err, fs.ErrNotExist) && !noRest {
		return nil
	}
	return err
}

// isUsable reports whether a job could mount s, or a move could restore or copy it.
func (s Stored) isUsable() bool { return s.Kind == Live || s.Kind == Retired }

// whileDeleting returns the hidden directory to which Remove renames a live or retired directory
// before deleting it.
func (s Stored) whileDeleting() Stored {
	return Stored{Dir: path.Join(path.Dir(s.Dir), "."+path.Base(s.Volume)+deletingSuffix), Kind: Deleting, Volume: s.Volume}
}

// refusal wraps an error that occurred before anything in the directory was deleted.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// IsRefusal reports whether an error of Remove occurred before it changed the volume.
func IsRefusal(err error) bool {
	_, ok := errors.AsType[refusal](err)
	return ok
}

func (o Owner) removeDir(ctx context.Context, s Stored) error {
	project, err := o.openDeletable(ctx, s, ".")
	if err != nil {
		return refusal{err}
	}
	defer project.close()
	name := path.Base(s.Dir)
	unlock, err := project.lock(name)
	if err != nil {
		return refusal{err}
	}
	defer unlock()
	unlockSync := func() {}
	if s.Kind == Live {
		if unlockSync, err = project.lockSync(name); err != nil {
			return refusal{err}
		}
		defer unlockSync()
	}
	if s.isUsable() {
		// Rename first, so that nothing can use a half-deleted volume. The rename can fail on a
		// full disk, in which case the directory is deleted in place.
		hidden := path.Base(s.whileDeleting().Dir)
		if unix.Renameat(project.fd, name, project.fd, hidden) == nil {
			name = hidden
		} else if err := project.remove(ctx, name); err != nil {
			return explain(err)
		}
	}
	if s.Kind == Live {
		unlockSync() // NFS cannot delete a directory that contains an open file
		err = errors.Join(o.forget(s.Dir), project.remove(ctx, path.Base(SideDir(s.Dir))))
	}
	if err := cmp.Or(project.remove(ctx, name), err); err != nil {
		return explain(err)
	}
	_ = unix.Unlinkat(project.fd, "../"+s.Project(), unix.AT_REMOVEDIR) // only if it is empty
	return nil
}

// openDeletable opens the parent directory of below, which is a path relative to s. It first checks
// that there are no mounts at or under that path, so that a refusal normally leaves all files in
// place.
func (o Owner) openDeletable(ctx context.Context, s Stored, below string) (_ dir, err error) {
	defer func() { err = explain(err) }()
	project, err := o.openProject(s, dir.enter)
	if err != nil {
		return dir{}, err
	}
	defer project.close()
	above, name := path.Split(path.Join(path.Base(s.Dir), below))
	parent, err := project.descend(path.Clean(above), dir.enter)
	if err != nil {
		return dir{}, err
	}
	stat, err := parent.lstat(name)
	if err == nil && below == "." && !isDir(stat) {
		err = fmt.Errorf("%q %w", path.Join(parent.path, name), errLink)
	}
	if err == nil {
		err = parent.findMount(ctx, name)
	}
	if err != nil {
		parent.close()
		return dir{}, err
	}
	return parent, nil
}

// explain adds advice to an error about a mount or a link, and returns other errors unchanged.
func explain(err error) error {
	switch {
	case errors.Is(err, errMount):
		return fmt.Errorf("%w, and rc does not delete files in another mount; unmount it, or clear only the paths next to it", err)
	case errors.Is(err, errLink):
		return fmt.Errorf("%w and may lead to another volume, so rc does not delete files through it; use rm in a job or on the host", err)
	}
	return err
}

// findMount returns errMount if name is or contains a mount point. It skips directories that it
// cannot read; remove checks those for mounts when it reaches them.
func (d dir) findMount(ctx context.Context, name string) error {
	var stat unix.Statx_t
	if unix.Statx(d.fd, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE, &stat) == nil {
		if stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 { // also set for a bind-mounted file
			return fmt.Errorf("%q %w", path.Join(d.path, name), errMount)
		}
		if stat.Mode&unix.S_IFMT != unix.S_IFDIR {
			return nil
		}
	}
	child, err := d.enter(name)
	if errors.Is(err, errMount) {
		return err
	} else if err != nil {
		return nil
	}
	defer child.close()
	names, _ := child.names()
	for _, name := range names {
		if err := cmp.Or(context.Cause(ctx), child.findMount(ctx, name)); err != nil {
			return err
		}
	}
	return nil
}

// lock locks the subdirectory name. It fails if a copy is still filling that directory, because the
// copy holds the same lock.
func (d dir) lock(name string) (unlock func(), _ error) {
	child, err := d.enter(name)
	if err != nil {
		return nil, explain(err)
	}
	defer child.close()
	child.makeWritable()
	f, err := child.reopen()
	if err != nil {
		return nil, err
	}
	return lockFile(f)
}

// lockSync takes the lock that TryLockSync uses, so that the named volume cannot be synced while it
// is deleted. If the lock file does not exist, lockSync succeeds without creating it.
func (d dir) lockSync(name string) (unlock func(), _ error) {
	side, err := d.enter(path.Base(SideDir(name)))
	if err != nil {
		return func() {}, nil
	}
	defer side.close()
	fd, err := unix.Openat(side.fd, syncLockName, unix.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return func() {}, nil
	}
	return lockFile(os.NewFile(uintptr(fd), syncLockName))
}

// lockFile locks f exclusively without waiting. It takes ownership of f, which unlock closes.
func lockFile(f *os.File) (unlock func(), _ error) {
	if !filelock.Try(f) {
		_ = f.Close()
		return nil, errors.New("the volume is still being copied, synced or deleted; stop that command first")
	}
	return sync.OnceFunc(func() { _ = f.Close() }), nil
}

// remove deletes a file, link or directory tree, if it exists.
func (d dir) remove(ctx context.Context, name string) error {
	err := unix.Unlinkat(d.fd, name, 0)
	if errors.Is(err, unix.EISDIR) {
		if err := d.empty(ctx, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		err = unix.Unlinkat(d.fd, name, unix.AT_REMOVEDIR)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENAMETOOLONG) {
		return nil
	}
	return d.failure("delete", name, err)
}

// empty deletes as much of a subdirectory's contents as it can, and returns the first error.
func (d dir) empty(ctx context.Context, name string) error {
	child, err := d.enter(name)
	if err != nil {
		return err
	}
	defer child.close()
	return child.removeEntries(ctx)
}

// removeEntries is empty for d itself.
func (d dir) removeEntries(ctx context.Context) error {
	d.makeWritable()
	names, err := d.names()
	for _, name := range names {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err = cmp.Or(err, d.remove(ctx, name))
	}
	return err
}

// makeWritable grants the owner full access to a directory, so that its entries can be deleted.
// Read-only directories are common in datasets. Errors are ignored, because the next access reports
// them.
func (d dir) makeWritable() {
	var stat unix.Stat_t
	if unix.Fstat(d.fd, &stat) == nil && stat.Mode&unix.S_IRWXU != unix.S_IRWXU {
		// fchmod rejects a descriptor with O_PATH.
		_ = unix.Chmod("/proc/self/fd/"+strconv.Itoa(d.fd), stat.Mode&^unix.S_IFMT|unix.S_IRWXU)
	}
}

// forget deletes the record that the owner added dir as a volume, so that a later directory with
// the same path does not inherit the record.
func (o Owner) forget(dir string) error {
	file, err := o.recordFile(dir)
	if err == nil {
		err = os.Remove(file)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
