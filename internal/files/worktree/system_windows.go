package worktree

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"
)

func openDir(name string) (*os.File, error) { return os.Open(name) }

// lstat reports every file as executable, because Windows has no executable bit. It queries the
// file itself, because the timestamps in a directory listing can be stale.
func lstat(dir *os.File, name string) (fs.FileMode, Stamp, error) {
	info, err := os.Lstat(filepath.Join(dir.Name(), name))
	if err != nil {
		return 0, Stamp{}, err
	}
	switch info.Mode().Type() {
	case 0:
		return 0o755, stampOf(info), nil
	case fs.ModeDir:
		return fs.ModeDir | 0o755, Stamp{Modified: info.ModTime().UnixNano()}, nil
	case fs.ModeSymlink:
		return fs.ModeSymlink, Stamp{}, nil
	}
	return fs.ModeIrregular, Stamp{}, nil
}

func stampOf(info fs.FileInfo) Stamp {
	at := info.ModTime().UnixNano()
	return Stamp{Size: info.Size(), Modified: at, Changed: at}
}

func readAt(name string, buf []byte, offset int64) (Stamp, error) {
	f, err := os.Open(name)
	if err != nil {
		return Stamp{}, err
	}
	defer func() { _ = f.Close() }() // read-only, so no data can be lost
	_, readErr := f.ReadAt(buf, offset)
	info, err := f.Stat()
	if err != nil {
		return Stamp{}, err
	}
	if !info.Mode().IsRegular() || errors.Is(readErr, io.EOF) {
		readErr = fs.ErrNotExist
	}
	return stampOf(info), readErr
}

// Inode returns a number that a directory keeps when it is renamed, but not when it is copied. It
// returns 0 if the number is unknown. On Windows, this is the file index, which FAT does not preserve.
func Inode(dir string) uint64 {
	f, err := os.Open(dir)
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }() // read-only, so no data can be lost
	var info syscall.ByHandleFileInformation
	if syscall.GetFileInformationByHandle(syscall.Handle(f.Fd()), &info) != nil {
		return 0
	}
	index := uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow)
	if index == math.MaxUint64 { // the file system has no 64-bit index
		return 0
	}
	return index
}

// isOwn reports true, because Windows gives each user a private temporary directory and profile.
func isOwn(fs.FileInfo) bool { return true }
