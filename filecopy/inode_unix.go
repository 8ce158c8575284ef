//go:build unix

package filecopy

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// inodeOf returns a file's inode number, and a text that identifies its file system among those of
// all machines. Each is zero if it is unknown.
func inodeOf(info fs.FileInfo) (inode uint64, disk string) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, ""
	}
	if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		disk = fmt.Sprint(string(boot), stat.Dev)
	}
	return stat.Ino, disk
}
