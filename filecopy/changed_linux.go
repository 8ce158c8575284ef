package filecopy

import (
	"io/fs"
	"math"
	"syscall"
)

// changeTime returns a file's ctime in Unix nanoseconds. Unlike the modification time, programs
// cannot set it.
func changeTime(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ctim.Nano()
	}
	return math.MaxInt64
}
