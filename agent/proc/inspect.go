package proc

import (
	"errors"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Inspect calls read for a path below /proc/PID. If root is denied, it repeats that as the owner of the process:
// root needs CAP_SYS_PTRACE for the files of other users' processes, and lacks it in a default container.
func Inspect[T any](path string, read func(path string) (T, error)) (T, error) {
	value, err := read(path)
	if !errors.Is(err, fs.ErrPermission) || os.Geteuid() != 0 {
		return value, err
	}
	pid, _, _ := strings.Cut(strings.TrimPrefix(path, "/proc/"), "/")
	var owner unix.Stat_t
	if unix.Stat("/proc/"+pid, &owner) == nil && owner.Uid != 0 {
		_ = (&User{UID: owner.Uid, GID: owner.Gid}).Do(func() error { // without that right, the first error stands
			value, err = read(path)
			return nil
		})
	}
	return value, err
}
