//go:build unix && !linux

package room

import "golang.org/x/sys/unix"

// countsOf reads the statfs of macOS, which counts blocks in f_bsize. Its local file systems create
// inodes on demand, so only a share reports none as free.
func countsOf(s *unix.Statfs_t) counts {
	return counts{
		unit: uint64(s.Bsize), blocks: uint64(s.Blocks), available: uint64(s.Bavail),
		files: uint64(s.Files), freeFiles: uint64(s.Ffree), zeroIsUnknown: true,
	}
}
