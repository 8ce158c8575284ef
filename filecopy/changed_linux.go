package filecopy

import (
	"io/fs"
	"math"
	"syscall"
)

// changeTime returns the time of the last change of a file in Unix nanoseconds, which no program can set.
func changeTime(info fs.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ctim.Nano()
	}
	return math.MaxInt64
}
