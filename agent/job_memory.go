package agent

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/disk/room"
	"rcd/model"
)

// Users list, download and delete files through copies, and through jobs inside others (rc exec).
// Both must start on a full disk. Freeing space for a record would not work, because the job that has
// filled the disk can take that space. So the record goes to the memory directory, which is on a tmpfs:
//
//	rcd-ID-RANDOM/jobs/KEY     the record, as in the data directory
//	rcd-ID-RANDOM/list-KEY     the pipe for the list of results
//
// A reboot deletes these records, and also ends their jobs.

// memoryParents may contain the memory directory. Jobs cannot fill the first one, but only root can
// write there, and in a container it is no tmpfs.
var memoryParents = []string{"/run", "/dev/shm"}

// memoryMode lets copies open their pipes as the users of their jobs.
const memoryMode = 0o711

// recordRoom is ample for the record of a copy.
var recordRoom = room.Space{Bytes: 1 << 20, Files: 32}

// memoryDir is the memory directory of an agent. The zero value has none.
type memoryDir struct {
	creating sync.Mutex
	path     atomic.Pointer[string]
}

// get returns the path, or "" if there is none.
func (m *memoryDir) get() string {
	// Once it is deleted from /dev/shm, any user can create another one with its name.
	if path := m.path.Load(); path != nil && isDirOf(*path, uint32(os.Geteuid())) {
		return *path
	}
	return ""
}

// hasRecord reports whether the path of a record is in the directory.
func (m *memoryDir) hasRecord(dir string) bool {
	path := m.get()
	return path != "" && filepath.Dir(dir) == filepath.Join(path, jobsDir)
}

// open finds the directory that an earlier agent has left.
func (m *memoryDir) open(dataDir string) { m.path.Store(new(findMemoryDir(dataDir))) }

// create returns the path, and creates the directory if necessary.
func (m *memoryDir) create(dataDir string) (string, error) {
	m.creating.Lock()
	defer m.creating.Unlock()
	if path := m.get(); path != "" {
		return path, cmp.Or(checkMemory(path), os.Chmod(path, memoryMode))
	}
	prefix, _, err := memoryPrefix(dataDir)
	if err != nil {
		return "", err
	}
	var failed error
	for _, parent := range memoryParents {
		var path string
		if err = checkMemory(parent); err == nil {
			path, err = os.MkdirTemp(parent, prefix) // no other user can take a random name first
		}
		if err == nil {
			m.path.Store(&path)
			return path, os.Chmod(path, memoryMode)
		}
		failed = errors.Join(failed, err)
	}
	return "", failed
}

// checkMemory returns an error unless dir is on a tmpfs that has room for a record.
func checkMemory(dir string) error {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Type != unix.TMPFS_MAGIC {
		return fmt.Errorf("%s is not a tmpfs", dir)
	}
	if disk, err := room.Stat(dir); err != nil || !disk.Free.Covers(recordRoom) {
		return fmt.Errorf("%s is full", dir)
	}
	return nil
}

// memoryPrefix returns how the name of the memory directory begins, and the owner of dataDir. A new
// data directory at the same path has another prefix, because its job numbers may start again.
func memoryPrefix(dataDir string) (prefix string, owner uint32, _ error) {
	var x unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dataDir, 0, unix.STATX_UID|unix.STATX_INO|unix.STATX_BTIME, &x); err != nil {
		return "", 0, &fs.PathError{Op: "statx", Path: dataDir, Err: err}
	}
	sum := sha256.Sum256(fmt.Append(nil, x.Dev_major, x.Dev_minor, x.Ino, x.Btime.Sec, x.Btime.Nsec))
	return fmt.Sprintf("rcd-%x-", sum[:8]), x.Uid, nil
}

// findMemoryDir returns the memory directory of a data directory, or "".
func findMemoryDir(dataDir string) string {
	prefix, owner, err := memoryPrefix(dataDir)
	if err != nil {
		return ""
	}
	for _, parent := range memoryParents {
		entries, _ := os.ReadDir(parent) // it may not exist
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), prefix) {
				continue
			}
			if path := filepath.Join(parent, e.Name()); isDirOf(path, owner) || isDirOf(path, uint32(os.Geteuid())) {
				return path
			}
		}
	}
	return ""
}

// isDirOf reports whether path is a directory of a user, and not a link to one.
func isDirOf(path string, uid uint32) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir() && info.Sys().(*syscall.Stat_t).Uid == uid
}

// recordDirs returns the paths of the records of a data directory, including those in memory. The error
// wraps fs.ErrNotExist if there is no jobs directory.
func recordDirs(dataDir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(dataDir, jobsDir))
	var dirs []string
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(dataDir, jobsDir, e.Name()))
	}
	return append(dirs, recordsIn(findMemoryDir(dataDir))...), err
}

// recordsIn returns the paths of the records in a memory directory, which may be "".
func recordsIn(memory string) (dirs []string) {
	if memory == "" {
		return nil
	}
	entries, _ := os.ReadDir(filepath.Join(memory, jobsDir)) // it is created with the first record
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(memory, jobsDir, e.Name()))
	}
	return dirs
}

// dirOf returns the path of a job's record, which need not exist.
func (a *agent) dirOf(k key) string {
	if memory := a.memory.get(); memory != "" {
		dir := filepath.Join(memory, jobsDir, k.name())
		if _, err := os.Lstat(dir); err == nil {
			return dir
		}
	}
	return filepath.Join(a.config.DataDir, jobsDir, k.name())
}

// placeRecord moves the future record of a copy, or of a job inside another, to memory if a disk that
// it needs is nearly full. Otherwise the record stays on disk, like that of any job.
func (a *agent) placeRecord(j *job) {
	needed := []string{a.config.DataDir}
	if j.kind == model.KindCopy {
		roots := a.files.Roots()
		needed = append(needed, roots[:]...)
	} else if j.hold == 0 {
		return
	}
	var dir atomic.Pointer[string]
	err := proc.Respond("data directory "+a.config.DataDir, diskTimeout, j.cancel, func() error {
		if !slices.ContainsFunc(needed, isNearlyFull) {
			return nil
		}
		a.janitor.RemoveLargeCopies(a.ctx) // limits the memory that earlier records use
		memory, err := a.memory.create(a.config.DataDir)
		if err == nil {
			dir.Store(new(filepath.Join(memory, jobsDir, j.name())))
		}
		return err
	})
	if err != nil {
		a.log.Warn("a job may fail for lack of space", "job", j.job, "err", err)
	} else if path := dir.Load(); path != nil {
		j.dir = *path
	}
}

func isNearlyFull(dir string) bool {
	disk, err := room.Stat(dir)
	return err == nil && (disk.IsFull() || !disk.Free.Covers(recordRoom))
}

// memoryPipe returns the path of the pipe for a copy's list of results, or "" if its record is on disk.
func (a *agent) memoryPipe(j *job) string {
	if !a.isInMemory(j) {
		return ""
	}
	return filepath.Join(filepath.Dir(filepath.Dir(j.dir)), "list-"+j.name())
}

// isInMemory reports whether a job's record is in the memory directory.
func (a *agent) isInMemory(j *job) bool { return a.memory.hasRecord(j.dir) }
