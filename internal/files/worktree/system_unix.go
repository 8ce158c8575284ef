//go:build unix

package worktree

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// These functions make system calls directly, because package os takes twice as long on small
// files.

// openDir opens a directory. It fails if the directory has been replaced by a symlink or a pipe.
func openDir(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
}

// lstat returns the mode and the stamp of a name in dir.
func lstat(dir *os.File, name string) (fs.FileMode, Stamp, error) {
	var s unix.Stat_t
	if err := uninterrupted(func() error { return unix.Fstatat(int(dir.Fd()), name, &s, unix.AT_SYMLINK_NOFOLLOW) }); err != nil {
		return 0, Stamp{}, err
	}
	mode := fs.FileMode(s.Mode).Perm()
	switch s.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		return mode, stampOf(&s), nil
	case unix.S_IFDIR:
		return mode | fs.ModeDir, Stamp{Modified: s.Mtim.Nano()}, nil
	case unix.S_IFLNK:
		return fs.ModeSymlink, Stamp{}, nil
	}
	return fs.ModeIrregular, Stamp{}, nil
}

func stampOf(s *unix.Stat_t) Stamp {
	return Stamp{Size: s.Size, Modified: s.Mtim.Nano(), Changed: s.Ctim.Nano(), Inode: s.Ino}
}

// readAt fills buf from a file and returns the file's stamp after the read. It returns
// fs.ErrNotExist if the file is too short or is no longer a regular file.
func readAt(name string, buf []byte, offset int64) (Stamp, error) {
	var fd int
	err := uninterrupted(func() (err error) {
		fd, err = unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		return err
	})
	if errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENOTDIR) {
		err = fs.ErrNotExist
	}
	if err != nil {
		return Stamp{}, err
	}
	defer func() { _ = unix.Close(fd) }() // read-only, so no data can be lost
	for n := 0; len(buf) > 0; buf, offset = buf[n:], offset+int64(n) {
		err = uninterrupted(func() (err error) {
			n, err = unix.Pread(fd, buf, offset)
			return err
		})
		if n <= 0 {
			break
		}
	}
	var s unix.Stat_t
	if err := uninterrupted(func() error { return unix.Fstat(fd, &s) }); err != nil {
		return Stamp{}, err
	}
	shortRead := err == nil && len(buf) > 0
	if s.Mode&unix.S_IFMT != unix.S_IFREG || shortRead {
		err = fs.ErrNotExist
	}
	return stampOf(&s), err
}

// uninterrupted retries call after EINTR, which network file systems can return.
func uninterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Inode returns a number that a directory keeps when it is renamed, but not when it is copied. It
// returns 0 if the number is unknown.
func Inode(dir string) uint64 {
	var s unix.Stat_t
	if uninterrupted(func() error { return unix.Stat(dir, &s) }) != nil {
		return 0
	}
	return s.Ino
}

// isOwn reports whether a file belongs to the current user.
func isOwn(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(s.Uid) == os.Geteuid()
}
