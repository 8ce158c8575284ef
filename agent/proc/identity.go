package proc

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// ErrGone means that the process does not exist: it has ended, even if another process has its PID
// now.
var ErrGone = errors.New("no such process")

// ID identifies one process until the host reboots. The zero ID identifies none.
type ID struct {
	PID   int    `cbor:"1,keyasint"`
	Start uint64 `cbor:"2,keyasint"` // clock ticks since boot, field 22 of /proc/PID/stat
}

// Zero reports whether the ID identifies no process.
func (id ID) Zero() bool { return id.PID == 0 }

func (id ID) String() string { return fmt.Sprintf("%d@%d", id.PID, id.Start) }

// Identify returns the ID of the process that currently has pid, including zombies. It returns
// ErrGone if there is none.
func Identify(pid int) (ID, error) {
	p, err := readStat(pid)
	if err != nil {
		return ID{}, err
	}
	return p.ID, nil
}

// Self returns the identity of the calling process.
func Self() (ID, error) { return Identify(os.Getpid()) }

// Alive reports whether the process is still running. A zombie counts as running only if other
// threads of it still run.
func Alive(id ID) bool {
	p, err := readStat(id.PID)
	return err == nil && p.Start == id.Start && p.running()
}

// Exists reports whether the process is still in the process table, even as a zombie.
func Exists(id ID) bool {
	now, err := Identify(id.PID)
	return err == nil && !id.Zero() && now == id
}

// AwaitExit waits until the process has ended, at most until the deadline. It returns immediately if
// the kernel has no pidfds, so the caller must check the process afterwards.
func AwaitExit(id ID, deadline time.Time) {
	fd, err := unix.PidfdOpen(id.PID, 0)
	if err != nil {
		return
	}
	_ = unix.SetNonblock(fd, true) // else the deadline cannot be set
	file := os.NewFile(uintptr(fd), "pidfd")
	defer func() { _ = file.Close() }()
	ended := func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n != 0 || err != nil
	}
	raw, err := file.SyscallConn()
	if err == nil && !ended(uintptr(fd)) && Exists(id) && file.SetReadDeadline(deadline) == nil {
		_ = raw.Read(ended)
	}
}

// BootID returns the boot ID of the kernel, which changes with each boot of the host.
func BootID() (string, error) {
	if simulatedBoot != "" {
		return simulatedBoot, nil
	}
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot ID: %w", err)
	}
	return strings.TrimSpace(string(id)), nil
}

// signalGroup is PIDFD_SIGNAL_PROCESS_GROUP of the kernel, available since 6.9.
const signalGroup = 4

// Signal sends sig to the process. It returns ErrGone if the process no longer exists. It never
// signals another process with the same PID.
func Signal(id ID, sig unix.Signal) error { return send(id, id.PID, 0, sig) }

// SignalGroup is like Signal for the process group of leader, which is usually the first process of
// a session. The signal reaches all processes of the group at the same moment, so none can escape by
// forking. It returns ErrGone if the leader no longer exists, not even as a zombie.
func SignalGroup(leader ID, sig unix.Signal) error {
	if leader.PID == 1 {
		return ErrGone // -1 would select all processes
	}
	return send(leader, -leader.PID, signalGroup, sig)
}

// send opens the pidfd first and compares the start time afterwards, so the pidfd refers either to
// this process or to one that has ended. target is the argument for kill(2).
func send(id ID, target, flags int, sig unix.Signal) error {
	if id.PID <= 0 {
		return ErrGone
	}
	fd, err := unix.PidfdOpen(id.PID, 0)
	if err == nil {
		defer func() { _ = unix.Close(fd) }()
	}
	if !Exists(id) {
		return ErrGone
	}
	if err == nil {
		err = unix.PidfdSendSignal(fd, sig, nil, flags)
	}
	if err != nil && !errors.Is(err, unix.ESRCH) {
		err = unix.Kill(target, sig) // an older kernel, or a sandbox that forbids the calls
	}
	switch {
	case errors.Is(err, unix.ESRCH):
		return ErrGone
	case err != nil:
		return fmt.Errorf("send %s to %s: %w", unix.SignalName(sig), id, err)
	}
	return nil
}

// SetOOMScore sets how early the kernel kills pid when memory runs out: -1000 never, 0 normal, 1000
// first. PID 0 is the calling process. A lower score needs CAP_SYS_RESOURCE; callers may ignore the
// error, because the score is then unchanged.
func SetOOMScore(pid, score int) error {
	who := "self"
	if pid != 0 {
		who = strconv.Itoa(pid)
	}
	if err := os.WriteFile("/proc/"+who+"/oom_score_adj", []byte(strconv.Itoa(score)), 0); err != nil {
		return fmt.Errorf("set oom score: %w", err)
	}
	return nil
}

// PIDFile is the name of the file in a data directory that contains the process that uses the
// directory.
const PIDFile = "rcd.pid"

// WritePIDFile writes the PID and the start time of this process to a file. The start time protects
// readers against a reused PID. The returned function removes the file if it still contains this
// process.
func WritePIDFile(path string) (remove func(), err error) {
	self, err := Self()
	if err != nil {
		return nil, fmt.Errorf("write pid file %q: %w", path, err)
	}
	text := fmt.Sprintf("%d %d\n", self.PID, self.Start)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return nil, fmt.Errorf("write pid file: %w", err)
	}
	return func() {
		if now, err := os.ReadFile(path); err == nil && string(now) == text {
			_ = os.Remove(path) // a remaining file contains an ended process and is harmless
		}
	}, nil
}

// ReadPIDFile returns the process in a PID file and whether it is running. It returns the zero ID
// if the file is missing or invalid.
func ReadPIDFile(path string) (ID, bool) {
	data, err := os.ReadFile(path)
	if err != nil {
		return ID{}, false
	}
	var id ID
	if _, err := fmt.Sscan(string(data), &id.PID, &id.Start); err != nil || id.PID <= 1 {
		return ID{}, false
	}
	return id, Alive(id)
}
