package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

// SyncFileSystem writes all pending changes of the file system that contains path to disk. For tens
// of thousands of files, that is faster than syncing each one.
func SyncFileSystem(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return os.NewSyscallError("sync", unix.Syncfs(int(f.Fd())))
}
