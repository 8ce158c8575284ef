//go:build !linux

package filecopy

import (
	"io/fs"
	"math"
)

// changeTime treats every file as changed. The real value matters only on hosts, which run Linux.
func changeTime(fs.FileInfo) int64 { return math.MaxInt64 }
