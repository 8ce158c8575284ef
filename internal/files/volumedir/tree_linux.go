package volumedir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// RemoveTree deletes any directory of a user as carefully as a volume: it follows no symlink at or
// below path, enters no mount, and makes read-only directories writable. It does nothing unless
// path is a directory that belongs to uid, but checks no owner below it: call it with the
// permissions of uid. It deletes as much as it can, and returns the first error. The files in
// except, which begin with path, stay with their directories.
func RemoveTree(ctx context.Context, path string, uid uint32, except ...string) error {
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
	if len(except) > 0 {
		kept := map[string]bool{}
		for _, file := range except {
			for ; !kept[file]; file = filepath.Dir(file) {
				kept[file] = true
			}
		}
		return top.prune(ctx, kept)
	}
	if err := top.removeEntries(ctx); err != nil {
		return err
	}
	return unlessGone(parent.failure("delete", name, unix.Unlinkat(parent.fd, name, unix.AT_REMOVEDIR)))
}

// prune deletes as much below d as it can, except for the kept paths, and returns the first error.
func (d dir) prune(ctx context.Context, kept map[string]bool) error {
	d.makeWritable()
	names, err := d.names()
	for _, name := range names {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !kept[filepath.Join(d.path, name)] {
			err = cmp.Or(err, d.remove(ctx, name))
		} else if child, notDir := d.enter(name); notDir == nil {
			err = cmp.Or(err, child.prune(ctx, kept))
			child.close()
		}
	}
	return err
}

// unlessGone returns nil for an error that means that a path leads to no directory.
func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, errLink) {
		return nil
	}
	return err
}
