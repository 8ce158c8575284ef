package raftnode

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a part of a file its blocks, also behind its end, without a change of its size.
func allocate(file *os.File, offset, length int64) error {
	return unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, length)
}
