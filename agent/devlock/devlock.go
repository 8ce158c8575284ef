// Package devlock prevents two leases from using one simulated device at the same
// time, even if the rest of rc has a bug.
//
// Each job has its own lock file for each of its devices. It is locked before the
// first process of the job starts, and every process of the job inherits the
// descriptor. So the kernel keeps the lock until the last process has ended, even if
// the agent or the shim was killed. A job whose device is locked by a job of another
// lease does not start. Jobs of one lease (those inside a hold) share the device.
// A job on a part also locks its GPU, which it shares with the other parts of the same division.
//
// A process that closes all inherited descriptors releases its part of the lock.
package devlock

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/model"
)

// InUseError means that a job of another lease uses a device.
type InUseError struct {
	Device string
	By     string // describes the job
}

// InUse is in the text of every InUseError.
const InUse = "the device is in use"

func (e *InUseError) Error() string { return InUse + " by job " + e.By }

const (
	// firstFD is above the descriptors that scripts choose for themselves: `exec 3>file` would close
	// the lock. It is below 64, the initial size of a descriptor table, because Linux needs about
	// 10 ms to enlarge the table. lowFD is for processes that may have few descriptors.
	firstFD = 32
	lowFD   = 10
)

// Devices are the simulated devices of a job. It is part of the job's specification on disk.
type Devices struct {
	Dir   string   `cbor:"1,keyasint"` // of the lock files; absolute, created if missing
	Names []string `cbor:"2,keyasint"`
}

// partMark is the prefix of a part in Devices.Names; no device name contains it. It is not a separate
// field, because an older agent that adopts the job would reject an unknown field.
const partMark = ":"

// PartName returns the entry of Devices.Names for a part of a GPU.
func PartName(part string) string { return partMark + part }

// Check returns an error if the lock files cannot have these names.
func (d Devices) Check() error {
	if !filepath.IsAbs(d.Dir) {
		return fmt.Errorf("directory of device locks %q is not absolute", d.Dir)
	}
	for _, name := range d.Names {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
			return fmt.Errorf("device name %q cannot be a file name", name)
		}
	}
	return nil
}

// Lock is one job's lock of its devices.
type Lock struct {
	fds   []int
	paths []string
}

// Take locks all devices for a job, or none. It does not wait. An *InUseError names the job that
// has a device; other errors come from the file system. Processes started from now on inherit the lock.
func (d Devices) Take(lease uint64, job string) (*Lock, error) {
	l := &Lock{}
	number := strconv.FormatUint(lease, 10)
	for _, name := range d.Names {
		name, isPart := strings.CutPrefix(name, partMark)
		err := l.take(filepath.Join(d.Dir, name), number, number, job)
		if card, parts := model.GPUOf(name); err == nil && isPart {
			division := fmt.Sprintf("of%d", parts)
			err = l.take(filepath.Join(d.Dir, card), division, number+"-"+division, job)
		}
		if err != nil {
			l.Release()
			return nil, fmt.Errorf("lock device %s: %w", name, err)
		}
	}
	return l, nil
}

// take first locks the job's own file and then looks at those of others: of two
// jobs that start at the same time, at least one sees the other. Jobs of one group
// share the lock. The file is named OWNER.JOB, where the owner is LEASE or LEASE-GROUP.
func (l *Lock) take(dir, group, owner, job string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, owner+"."+job)
	fd, err := lock(path)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return &InUseError{filepath.Base(dir), job + ", which is running already"}
	}
	if err != nil {
		return err
	}
	l.fds, l.paths = append(l.fds, fd), append(l.paths, path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		other, holder, _ := strings.Cut(e.Name(), ".")
		lease, division, _ := strings.Cut(other, "-")
		if cmp.Or(division, lease) == group {
			continue
		}
		err := removeUnlocked(filepath.Join(dir, e.Name()))
		if errors.Is(err, unix.EWOULDBLOCK) {
			return &InUseError{filepath.Base(dir), holder + " under lease " + lease}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Release gives up this process's part of the lock. Processes that inherited it keep theirs.
func (l *Lock) Release() {
	for i, fd := range l.fds {
		_ = unix.Close(fd) // never LOCK_UN, which would unlock it for all of them
		_ = removeUnlocked(l.paths[i])
	}
	l.fds, l.paths = nil, nil
}

// lock locks a file that is created if missing, and returns a descriptor that children inherit. It
// is read-only: a job must not write to it. The error is EWOULDBLOCK if the file is locked already.
func lock(path string) (fd int, err error) {
	file, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return -1, err
	}
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return -1, os.NewSyscallError("flock", err)
	}
	// The copy shares the lock and, unlike file, is not closed by an exec.
	fd, err = unix.FcntlInt(file.Fd(), unix.F_DUPFD, firstFD)
	if errors.Is(err, unix.EINVAL) { // above the limit of open files
		fd, err = unix.FcntlInt(file.Fd(), unix.F_DUPFD, lowFD)
	}
	return fd, os.NewSyscallError("dup", err)
}

// removeUnlocked removes a lock file that is not locked. If it is locked, the error is
// EWOULDBLOCK. Several processes may check a file at the same time.
func removeUnlocked(path string) error {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		return os.NewSyscallError("flock", err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
