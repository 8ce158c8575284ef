//go:build unix

package filecopy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/room"
)

// Differences between Unix and Windows, see also system_windows.go.

// isPrivate reports whether only this user can read and write a file.
func isPrivate(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && info.Mode().IsRegular() && info.Mode()&0o600 == 0o600 && stat.Nlink == 1 && int(stat.Uid) == os.Geteuid()
}

// flush returns the errors that some file systems, such as NFS, report only when a file is closed, for
// example that the disk is full. It closes a second descriptor, because the first one has the lock.
func (p *part) flush() error {
	second, err := unix.FcntlInt(p.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		err = unix.Close(second)
	}
	if err != nil {
		return &fs.PathError{Op: "close", Path: p.name, Err: err}
	}
	return nil
}

// cacheSpace returns the size of the file system of a directory, and how much of it a cache may
// still fill, in bytes.
func cacheSpace(dir string) (size, spare int64) {
	d, err := room.Stat(dir)
	if err != nil {
		return math.MaxInt64, math.MaxInt64
	}
	return d.Size.Bytes, d.Free.Bytes - d.Headroom().Bytes
}

// permissions returns the permissions to send for a file.
func permissions(info fs.FileInfo) uint32 { return uint32(info.Mode().Perm()) }

// addedMode is added to received permissions.
const addedMode = 0

// timeUnit is the precision of the times of files, in nanoseconds.
const timeUnit = 1

// possible reports whether this system supports a path of the other side.
func possible(string) bool { return true }

// noLinks reports whether an error means that this user cannot create links.
func noLinks(error) bool { return false }

// awaitRoom waits until the disk of a directory has room for files. If it has not, it first empties the
// cache, which can be nil.
func awaitRoom(ctx context.Context, dir string, bytes, files int64, c *cache) error {
	need := room.Space{Bytes: bytes, Files: files}
	if d, err := room.Stat(dir); c != nil && err == nil && d.Check(need) != nil {
		if other, err := room.Stat(c.root.Name()); err == nil && other.Device == d.Device {
			c.shrink(time.Now(), 0)
		}
	}
	err := room.Await(ctx, dir, need)
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w; send fewer files, or free space on the host", err)
	}
	return err
}
