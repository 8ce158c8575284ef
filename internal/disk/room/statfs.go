//go:build unix

package room

// unlimited stands for the bytes or the inodes of a file system that has no limit, or does not
// report it. No real file system holds an exbibyte; object stores and Amazon EFS report 8 or 16.
const unlimited = 1 << 60

// counts is the part of a statfs result that describes space, in the same form on all systems.
type counts struct {
	unit              uint64 // the size of a block, in bytes
	blocks, available uint64 // available excludes the blocks that are reserved for root
	files, freeFiles  uint64
	// zeroIsUnknown is set if a freeFiles of 0 can mean that the file system has no inode limit.
	zeroIsUnknown bool
}

// space returns the size and the free space. Both are from 0 to unlimited, and free is at most size.
func (c counts) space() (size, free Space) {
	size = Space{unlimited, unlimited}
	free = size
	if c.hasSize() {
		size.Bytes = int64(c.blocks * c.unit)
		free.Bytes = int64(min(c.available, c.blocks) * c.unit)
	}
	if c.hasInodeLimit() {
		size.Files = int64(c.files)
		free.Files = int64(c.freeFiles)
	}
	return size, free
}

func (c counts) hasSize() bool {
	return c.unit > 0 && c.blocks > 0 && c.blocks < unlimited/c.unit
}

func (c counts) hasInodeLimit() bool {
	switch {
	case c.files == 0, c.files >= unlimited: // btrfs, and most FUSE file systems
		return false
	case c.freeFiles > c.files: // CephFS reports the files in use, and -1 as free
		return false
	case c.freeFiles == 0:
		return !c.zeroIsUnknown
	}
	return true
}
