package volumedir

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// RemoveTree deletes any directory of a user as carefully as a volume: it follows no symlink at or
// below path, enters no mount, and makes read-only directories writable. It does nothing unless
// path is a directory that belongs to uid, but checks no owner below it: call it with the
// permissions of uid. It deletes as much as it can, and returns the first error.
func RemoveTree(ctx context.Context, path string, uid uint32) error {
	parent := dir{path: filepath.Dir(path)}
	fd, err := unix.Open(parent.path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return unlessGone(parent.failure("open", ".", err))
	}
	parent.fd = fd
	defer parent.close()
	name := filepath.Base(path)
	top, err := parent.enter(name)
	if err != nil {
		return unlessGone(err)
	}
	defer top.close()
	var stat unix.Stat_t
	if err := unix.Fstat(top.fd, &stat); err != nil || stat.Uid != uid {
		return top.failure("stat", ".", err)
	}
	if err := top.removeEntries(ctx); err != nil {
		return err
	}
	return unlessGone(parent.failure("delete", name, unix.Unlinkat(parent.fd, name, unix.AT_REMOVEDIR)))
}

// unlessGone returns nil for an error that means that a path leads to no directory.
func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, errLink) {
		return nil
	}
	return err
}
