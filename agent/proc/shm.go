package proc

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// RemoveSharedMemory removes the files in /dev/shm that the ended job in a cgroup has created, or an earlier
// job of its lease, and returns their number. Their memory outlives the job. Jobs often have the same user,
// so the cgroup that is charged for the first page of a file decides. That needs root and the memory
// controller; otherwise nothing is removed. A file that a process has open or mapped stays, with all files below
// the same directory in /dev/shm.
func RemoveSharedMemory(cgroup string) (removed int) {
	return removeSharedMemory(cgroup, true, time.Time{})
}

// RemoveOwnSharedMemory is RemoveSharedMemory without the files of earlier jobs.
func RemoveOwnSharedMemory(cgroup string) (removed int) {
	return removeSharedMemory(cgroup, false, time.Time{})
}

// RemoveNewSharedMemory is RemoveOwnSharedMemory without the files that existed at a time. The job may only have
// filled those.
func RemoveNewSharedMemory(cgroup string, since time.Time) (removed int) {
	return removeSharedMemory(cgroup, false, since)
}

func removeSharedMemory(cgroup string, earlier bool, since time.Time) (removed int) {
	// Without the controller, the kernel reports the inodes of another hierarchy, which can have the same numbers.
	if _, counted := CgroupMemory(cgroup); cgroup == "" || !counted {
		return 0
	}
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
	return removeUnused("/dev/shm", func(file *os.File) bool { return !createdBefore(file, since) && own[chargedTo(file)] })
}

// removeUnused removes the regular files below dir that owns selects, and returns their number. It skips each
// entry of dir in which one of them is in use: a program that reads a data set has only a few of its files open.
func removeUnused(dir string, owns func(*os.File) bool) (removed int) {
	root, err := os.OpenRoot(dir) // users can replace its directories by links
	if err != nil {
		return 0
	}
	defer func() { _ = root.Close() }()
	type found struct {
		name string
		info fs.FileInfo
	}
	unused, busy := map[string][]found{}, map[string]bool{} // by the entry of dir
	_ = fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return nil
		}
		defer func() { _ = file.Close() }()
		entry, _, _ := strings.Cut(name, "/")
		if info, err := file.Stat(); err == nil && !busy[entry] && owns(file) {
			unused[entry], busy[entry] = append(unused[entry], found{name, info}), inUse(file)
		}
		return nil
	})
	for entry, files := range unused {
		for _, f := range files {
			if !busy[entry] && removeIfSame(root, f.name, f.info) {
				removed++
			}
		}
	}
	return removed
}

// removeIfSame removes a file if it still has its name, and reports whether it has done so. The name may lead to
// another user's file by now, through a link that has replaced a directory.
func removeIfSame(root *os.Root, name string, want fs.FileInfo) bool {
	parent, err := root.OpenRoot(filepath.Dir(name) + "/.") // the dot prevents a wait for a FIFO
	if err != nil {
		return false
	}
	defer func() { _ = parent.Close() }()
	base := filepath.Base(name)
	now, err := parent.Lstat(base)
	return err == nil && os.SameFile(now, want) && parent.Remove(base) == nil
}

// inUse reports whether a file may be open elsewhere, or mapped. Only otherwise does the kernel grant a write lease,
// which also covers processes in other namespaces.
func inUse(file *os.File) bool {
	_, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	_, _ = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err != nil
}

// fileClockLag is how far the times of files can be behind the clock: one tick of the kernel.
const fileClockLag = 10 * time.Millisecond

// createdBefore reports whether a file may be older than a time.
func createdBefore(file *os.File, since time.Time) bool {
	var stat unix.Statx_t
	if unix.Statx(int(file.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME|unix.STATX_CTIME, &stat) != nil {
		return !since.IsZero()
	}
	created := stat.Btime
	if stat.Mask&unix.STATX_BTIME == 0 { // in a tmpfs before kernel 5.18
		created = stat.Ctime
	}
	return time.Unix(created.Sec, int64(created.Nsec)).Add(fileClockLag).Before(since)
}

// OthersInLease reports whether another job in the lease of a job's cgroup has processes.
func OthersInLease(cgroup string) bool {
	l, ok := leaseOf(cgroup)
	return ok && slices.ContainsFunc(l.jobs(), func(job string) bool {
		populated, _ := cgroupPopulated(job)
		return populated && job != cgroup
	})
}

// chargedTo returns the inode of the cgroup that is charged for the first page of a file in a tmpfs, or 0.
func chargedTo(file *os.File) uint64 {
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
