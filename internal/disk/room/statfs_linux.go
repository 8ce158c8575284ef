package room

import (
	"cmp"

	"golang.org/x/sys/unix"
)

func countsOf(s *unix.Statfs_t) counts {
	// Blocks are counted in f_frsize. f_bsize is the preferred size of a transfer, which is 256 times
	// as large on virtiofs.
	c := counts{unit: uint64(cmp.Or(s.Frsize, s.Bsize)), blocks: s.Blocks, available: s.Bavail, files: s.Files, freeFiles: s.Ffree}
	switch uint32(s.Type) {
	case unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.NFS_SUPER_MAGIC, unix.V9FS_MAGIC:
		// Some versions of Ceph's client library report the files in use, and none as free. FUSE, NFS
		// gateways and virtual machines pass that on. If such a share really has no inodes left,
		// writes report it.
		c.zeroIsUnknown = true
	}
	return c
}
