package raftnode

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate allocates disk blocks for a range of a file without changing the file's size. The range
// may extend past the end of the file.
func allocate(file *os.File, offset, length int64) error {
	return unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, length)
}
