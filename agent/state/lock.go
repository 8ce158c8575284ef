package state

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/disk/durable"
)

// ErrLocked means that another agent serves the data directory or the host.
var ErrLocked = errors.New("another agent is running")

const (
	lockFile = "lock"
	// PIDFile is the name of the file with the PID of the agent, for other programs.
	PIDFile = "rcd.pid"
)

// lockTimeout is how long to retry a lock that no running agent holds: if an agent is killed during
// a fork, the child keeps the files open until it becomes a shim.
const lockTimeout = 5 * time.Second

// LockDir locks the data directory for this process and writes the PID file. The kernel releases
// the lock when the process ends. A failure to write the PID file is only logged, so that the agent
// can serve its jobs on a full disk.
func LockDir(dir string, log *slog.Logger) (release func(), err error) {
	path := filepath.Join(dir, lockFile)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(5 * time.Millisecond) {
		if err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			break
		}
		id, alive := proc.ReadPIDFile(filepath.Join(dir, PIDFile))
		if errors.Is(err, unix.EWOULDBLOCK) && !alive && time.Now().Before(deadline) {
			continue
		}
		file.Close()
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %q: %w", path, err)
		}
		who := "another process"
		if alive {
			who = fmt.Sprintf("process %d", id.PID)
		}
		return nil, fmt.Errorf("%w: %s uses data directory %s; stop it first", ErrLocked, who, dir)
	}
	remove, err := proc.WritePIDFile(filepath.Join(dir, PIDFile))
	if err != nil {
		log.Error("failed to write the PID file", "err", err)
		return func() { file.Close() }, nil
	}
	return func() { remove(); file.Close() }, nil
}

// LockHost prevents a second agent of the same user, with another data directory, from serving the
// same host of the same cluster. clusters identify the cluster: its pin, which changes with rc ca
// rotate, and its ID, which is "" before the first connection of an agent without a join code. Each of
// them has a byte for each host in one file. Record locks belong to a process: its children do not
// inherit them, and the kernel releases them when it ends. Without a lock file the agent only logs a
// warning, because a file system must not stop its jobs.
func LockHost(host string, log *slog.Logger, clusters ...string) (release func(), err error) {
	file, err := openHostLocks()
	if err != nil {
		log.Warn("no protection against a second agent for this host on this machine", "err", err)
		return func() {}, nil
	}
	for _, cluster := range clusters {
		if cluster == "" {
			continue
		}
		sum := sha256.Sum256([]byte(cluster + " " + host))
		lock := unix.Flock_t{Type: unix.F_WRLCK, Start: int64(binary.BigEndian.Uint64(sum[:]) >> 1), Len: 1}
		err = unix.FcntlFlock(file.Fd(), unix.F_SETLK, &lock)
		switch {
		case errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES):
			who := "another process" // in another PID namespace
			if unix.FcntlFlock(file.Fd(), unix.F_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK && lock.Pid > 0 {
				who = fmt.Sprintf("process %d", lock.Pid)
			}
			file.Close()
			return nil, fmt.Errorf("%w: %s serves host %s; stop it first", ErrLocked, who, host)
		case err != nil:
			log.Warn("no protection against a second agent for this host on this machine", "err", os.NewSyscallError("lock "+file.Name(), err))
		}
	}
	return func() { file.Close() }, nil
}

// openHostLocks opens the lock file of the agents of this user. Other users must not be able to
// open it: they could lock it.
func openHostLocks() (*os.File, error) {
	uid := os.Geteuid()
	path := "/run/rcd-agent.lock"
	if uid != 0 {
		path = fmt.Sprintf("/run/user/%d/rcd-agent.lock", uid)
		if _, err := os.Stat(filepath.Dir(path)); err != nil { // only users who log in have it
			path = fmt.Sprintf("/dev/shm/rcd-agent-%d.lock", uid) // old files in /tmp are deleted
		}
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && (info.Sys().(*syscall.Stat_t).Uid != uint32(uid) || info.Mode().Perm()&0o077 != 0) {
		err = fmt.Errorf("other users have access to %s; remove it", path)
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// MachineID returns an ID of this machine: that of the operating system, or one that is created
// once and stored in the data directory.
func MachineID(dataDir string, newID func() string) (string, error) {
	if data, err := os.ReadFile("/etc/machine-id"); err == nil {
		if id := strings.TrimSpace(string(data)); id != "" && id != "uninitialized" {
			return id, nil
		}
	}
	path := filepath.Join(dataDir, "machine-id")
	data, err := os.ReadFile(path)
	if id := strings.TrimSpace(string(data)); err == nil && id != "" {
		return id, nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("read machine ID: %w", err)
	}
	id := newID()
	if err := durable.WriteFile(path, []byte(id+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("store machine ID: %w", err)
	}
	return id, nil
}
