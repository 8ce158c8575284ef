package proc

import (
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"
)

// The kernel assigns PIDs in ascending order, and begins again at pid_max. Until it has gone around
// once, each process that is younger than a job has a PID between that of the job and the last one.

const (
	// pidInterval is less than the kernel needs to assign a PID, on any number of CPUs: each fork
	// takes global locks.
	pidInterval = time.Microsecond
	// reservedPIDs is RESERVED_PIDS of the kernel, which are skipped when it begins again.
	reservedPIDs = 300
	// pidsPerTask is how many PIDs a thread can keep in use: its own, its group's and its session's.
	pidsPerTask = 3
	// recentLimit is the most PIDs that are tried one by one. A scan is faster for more.
	recentLimit = 4096
)

// pidCounter is the state of the assignment of PIDs in the caller's namespace.
type pidCounter struct {
	last, limit uint64 // the PID that was assigned last; pid_max
	tasks       uint64 // threads of all processes
}

func readPIDCounter() (c pidCounter, ok bool) {
	var load string
	var running uint64
	_, err := fmt.Sscanf(textIn("/proc/loadavg"), "%s %s %s %d/%d", &load, &load, &load, &running, &c.tasks)
	// The last PID is in loadavg, too, but container runtimes emulate that file.
	c.last, c.limit = limitIn("/proc/sys/kernel/ns_last_pid"), limitIn("/proc/sys/kernel/pid_max")
	return c, err == nil && c.last != math.MaxUint64 && c.limit != math.MaxUint64
}

// covers reports whether all processes that are younger than one of this PID and age have a PID
// between it and c.last, and whether these are few.
func (c pidCounter) covers(pid uint64, age time.Duration) bool {
	free := less(c.limit, reservedPIDs+pidsPerTask*c.tasks)
	return pid <= c.last && c.last-pid <= recentLimit && age < time.Duration(free)*pidInterval
}

// NoneLeft reports whether a short job has no process left, at a cost that does not depend on the
// number of processes on the host. After false nothing is known, and Find decides. The caller is
// t.Above and has no children, so only processes that others have started for the job can be left.
// began is a time before the fork of t.Root.
func NoneLeft(t Target, began time.Time) bool {
	counter, ok := readPIDCounter()
	if !ok || t.Root.Zero() || t.Since != 0 || !counter.covers(uint64(t.Root.PID), time.Since(began)) {
		return false
	}
	s := scan{target: t, in: map[int]bool{}}
	for pid := t.Root.PID + 1; pid <= int(counter.last); pid++ {
		// Signal 0 only checks that a process has this PID. Most are those of threads.
		if errors.Is(unix.Tgkill(pid, pid, 0), unix.ESRCH) {
			continue
		}
		p, err := readStat(pid)
		if err != nil && !errors.Is(err, ErrGone) {
			return false
		}
		if err == nil && p.running() && !p.kernelThread() {
			s.list = append(s.list, p)
		}
	}
	if s.byMarks() != nil || len(s.in) > 0 {
		return false
	}
	if t.Cgroup == "" {
		return true
	}
	populated, err := cgroupPopulated(t.Cgroup)
	return err == nil && !populated
}
