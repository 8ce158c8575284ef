//go:build !linux

package filecopy

import (
	"io/fs"
	"math"
)

// changeTime lets every file count as changed: only Linux hosts run jobs.
func changeTime(fs.FileInfo) int64 { return math.MaxInt64 }
