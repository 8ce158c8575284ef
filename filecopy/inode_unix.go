//go:build unix

package filecopy

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// inodeOf returns a file's inode number and a file system ID that is unique across machines.
// Unknown values are zero.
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
