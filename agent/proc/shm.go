package proc

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// RemoveSharedMemory removes the files in /dev/shm that the ended job in a cgroup has created, or an earlier
// job of its lease, and returns their number. Their memory outlives the job. Jobs often have the same user,
// so the cgroup that is charged for the first page of a file decides. That needs root; otherwise nothing is
// removed.
func RemoveSharedMemory(cgroup string) (removed int) { return removeSharedMemory(cgroup, true) }

// RemoveOwnSharedMemory is RemoveSharedMemory without the files of earlier jobs.
func RemoveOwnSharedMemory(cgroup string) (removed int) { return removeSharedMemory(cgroup, false) }

func removeSharedMemory(cgroup string, earlier bool) (removed int) {
	own := map[uint64]bool{}
	var stat unix.Stat_t
	if dir := filepath.Dir(cgroup); earlier && isLeaseCgroup(dir) && unix.Stat(dir, &stat) == nil {
		own[stat.Ino] = true // the kernel reports the parent of a removed cgroup
	}
	_ = filepath.WalkDir(cgroup, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && unix.Stat(path, &stat) == nil {
			own[stat.Ino] = true
		}
		return nil
	})
	shm, err := os.OpenRoot("/dev/shm") // users can replace its directories by links
	if err != nil {
		return 0
	}
	defer func() { _ = shm.Close() }()
	_ = fs.WalkDir(shm.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && own[chargedTo(shm, name)] && shm.Remove(name) == nil {
			removed++
		}
		return nil
	})
	return removed
}

// chargedTo returns the inode of the cgroup that is charged for the first page of a file in a tmpfs, or 0.
func chargedTo(dir *os.Root, name string) uint64 {
	file, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }()
	var stat unix.Stat_t
	if unix.Fstat(int(file.Fd()), &stat) != nil || stat.Blocks == 0 {
		return 0
	}
	offset, err := file.Seek(0, unix.SEEK_DATA)
	if err != nil {
		offset = 0 // pages from fallocate count as holes
	}
	page, err := unix.Mmap(int(file.Fd()), offset, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
	if err != nil {
		return 0
	}
	defer func() { _ = unix.Munmap(page) }()
	const present, frame = 1 << 63, 1<<55 - 1 // bits of an entry of pagemap
	entry := entryOf("/proc/self/pagemap", uint64(uintptr(unsafe.Pointer(&page[0])))/uint64(len(page)))
	if entry&present == 0 {
		return 0
	}
	return entryOf("/proc/kpagecgroup", entry&frame)
}

// entryOf returns an entry of a table of 64-bit numbers, 0 if it cannot be read.
func entryOf(table string, index uint64) uint64 {
	file, err := os.Open(table)
	if err != nil {
		return 0
	}
	defer func() { _ = file.Close() }()
	var entry [8]byte
	_, _ = file.ReadAt(entry[:], int64(index)*int64(len(entry)))
	return binary.NativeEndian.Uint64(entry[:])
}
