package lastline

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// DirEnv is the variable of a job with the directory of its lease that belongs to its user. A container has none.
const DirEnv = "TMUX_TMPDIR"

// link is read by other versions than the one that has created it.
func link(dir, job string) string { return filepath.Join(dir, job+".last-line") }

// Request names the file for the last line of a job, such as j-12. dir is the value of DirEnv.
func Request(dir, job, file string) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	return os.Symlink(file, link(dir, job))
}

// Append adds a line to the file that a job has named. The error is fs.ErrNotExist if there is none. The job chooses
// the path, so the caller must have only the rights of its user. Append waits for the file system.
func Append(dir, job, line string) (err error) {
	// Below /proc/self, a process can open more than its user can.
	fd, err := unix.Openat2(unix.AT_FDCWD, link(dir, job), &unix.OpenHow{
		Flags: unix.O_RDWR | unix.O_APPEND | unix.O_NONBLOCK | unix.O_NOCTTY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), link(dir, job))
	defer func() { err = errors.Join(err, file.Close()) }()
	var system unix.Statfs_t
	info, err := file.Stat()
	if err = errors.Join(err, unix.Fstatfs(fd, &system)); err != nil {
		return err
	}
	if !info.Mode().IsRegular() || system.Type == unix.PROC_SUPER_MAGIC {
		return errors.New("it is not a regular file")
	}
	last := []byte{'\n'}
	_, _ = file.ReadAt(last, info.Size()-1) // fails for an empty file
	if last[0] != '\n' {
		line = "\n" + line
	}
	_, err = file.WriteString(line + "\n")
	return err
}
