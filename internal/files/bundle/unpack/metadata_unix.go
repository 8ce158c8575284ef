//go:build unix

package unpack

import (
	"cmp"
	"context"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
)

func (w *writer) setDirAccess(dir *os.File, e bundle.Entry) error { return w.setAccess(dir, e) }

// createFile creates a new file without following symlinks. Like setFileTime, it bypasses os.Root,
// whose extra system calls would take a sixth of the extraction time for small files.
func (w *writer) createFile(parent *os.Root, name string) (*os.File, error) {
	fd, err := w.createRaw(parent, name)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (w *writer) createRaw(parent *os.Root, name string) (fd int, _ error) {
	dir, err := w.parents.descriptor(parent)
	if err != nil {
		return 0, err
	}
	err = uninterrupted(func() (err error) {
		fd, err = unix.Openat(dir, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		return err
	})
	return fd, err
}

// writeSmallFile writes a file through a raw descriptor, because setting up an os.File would take a
// tenth of the time for a small file.
func (w *writer) writeSmallFile(ctx context.Context, parent *os.Root, name string, e bundle.Entry, data *contents) error {
	fd, err := w.createRaw(parent, name)
	if err != nil {
		return err
	}
	err = data.copyTo(ctx, rawFile(fd), e.Size, w.Progress)
	if err == nil && w.Owner != nil {
		err = uninterrupted(func() error { return unix.Fchown(fd, w.Owner.UID, w.Owner.GID) })
	}
	if err == nil {
		err = uninterrupted(func() error { return unix.Fchmod(fd, e.Mode) })
	}
	err = cmp.Or(err, unix.Close(fd))
	if err != nil || e.Modified == 0 {
		return err
	}
	return w.setFileTime(parent, name, e.Modified)
}

// rawFile is an io.Writer for a file descriptor.
type rawFile int

func (fd rawFile) Write(data []byte) (written int, _ error) {
	for written < len(data) {
		switch n, err := unix.Write(int(fd), data[written:]); {
		case err == unix.EINTR:
		case err != nil:
			return written, err
		case n == 0:
			return written, io.ErrShortWrite
		default:
			written += n
		}
	}
	return written, nil
}

// uninterrupted retries a system call that a signal interrupts.
func uninterrupted(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

func (w *writer) setFileTime(parent *os.Root, name string, modified int64) error {
	dir, err := w.parents.descriptor(parent)
	if err != nil {
		return err
	}
	times := []unix.Timespec{unix.NsecToTimespec(time.Now().UnixNano()), unix.NsecToTimespec(modified)}
	for {
		if err := unix.UtimesNanoAt(dir, name, times, unix.AT_SYMLINK_NOFOLLOW); err != unix.EINTR {
			return err
		}
	}
}

// SetLinkTime sets a symlink's own modification time, whereas os.Root would follow the link.
// modified is in Unix nanoseconds, and 0 leaves the time unchanged.
func SetLinkTime(parent *os.Root, name string, modified int64) error {
	if modified == 0 {
		return nil
	}
	dir, err := parent.Open(".")
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	at := unix.NsecToTimespec(modified)
	return unix.UtimesNanoAt(int(dir.Fd()), name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}
