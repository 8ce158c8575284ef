package volumedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/internal/disk/durable"
	"rcd/internal/disk/filelock"
)

// A sync changes a volume in place. It holds a lock while it runs, and keeps a marker for as long as
// the volume is a mix of two versions. A marker without the lock means that the sync was abandoned.

const (
	manifestName = "manifest"
	syncingName  = "syncing"
	syncLockName = "sync-lock"
)

// ManifestFile returns the path of the manifest of the volume at the absolute path dir.
func ManifestFile(dir string) string { return filepath.Join(SideDir(dir), manifestName) }

// TryLockSync takes a volume's sync lock without waiting, and returns the lock file. Closing the
// file releases the lock. It returns a nil file and no error if another process holds the lock.
func TryLockSync(dir string) (*os.File, error) {
	if err := os.Mkdir(SideDir(dir), 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	f, err := os.OpenFile(SyncLockFile(dir), os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil || filelock.Try(f) {
		return f, err
	}
	return nil, f.Close()
}

// IsHalfSynced reports whether a sync has begun to change a volume, and has not finished.
func IsHalfSynced(dir string) bool {
	_, err := os.Lstat(filepath.Join(SideDir(dir), syncingName))
	return err == nil
}

// SetHalfSynced durably sets the result of IsHalfSynced. The volume's SideDir must exist.
func SetHalfSynced(dir string, half bool) error {
	marker := filepath.Join(SideDir(dir), syncingName)
	if half {
		return durable.WriteFile(marker, nil, 0o644)
	}
	if err := os.Remove(marker); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(SideDir(dir))
}

// SyncLockFile returns the file that TryLockSync locks exclusively with flock.
func SyncLockFile(dir string) string { return filepath.Join(SideDir(dir), syncLockName) }
