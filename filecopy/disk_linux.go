package filecopy

import (
	"os"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/room"
)

// syncFileSystem flushes the file system that contains f.
func syncFileSystem(f *os.File) error { return unix.Syncfs(int(f.Fd())) }

// startWriteback starts to write the first n bytes of f to the disk, and does not wait for them. A later flush
// reports any error.
func startWriteback(f *os.File, n int64) {
	_ = unix.SyncFileRange(int(f.Fd()), 0, n, unix.SYNC_FILE_RANGE_WRITE)
}

// checkHostReserve returns an error if the new files would use the host's reserved disk space. The
// agent would then start evicting results that have no other copy.
func checkHostReserve(dir string, bytes, files int64) error {
	d, err := room.Stat(dir)
	if err != nil {
		return err
	}
	return d.Keeping(d.HostReserve()).Check(room.Space{Bytes: bytes + files*fileOverhead, Files: files})
}

// directoryAccess reports whether this process can list a directory, and create files in it.
func directoryAccess(dir string) (readable, writable bool) {
	return unix.Access(dir, unix.R_OK|unix.X_OK) == nil, unix.Access(dir, unix.W_OK|unix.X_OK) == nil
}
