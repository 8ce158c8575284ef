package proc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/clock"
	"rcd/internal/text/slashpath"
)

const (
	// killBound is how long processes may remain after SIGKILL before they count as unkillable.
	killBound = 5 * time.Second
	// ExitWait is Target.ExitWait for a job. The kernel needs half a minute to release much pinned memory.
	ExitWait = time.Minute
)

// Pauses between two scans of the process table while processes end. They are short at first,
// because most processes end at once, and then longer, because a scan takes about 20 µs for each
// process.
const (
	firstPause = time.Millisecond
	lastPause  = 50 * time.Millisecond
)

// KillTree kills all processes of the tree. It sends SIGTERM once to each, including later ones, except
// those that a process starts after its own SIGTERM, while that process lives. It waits
// up to grace, and then sends SIGKILL to the cgroup, to the group of Root and to each process,
// repeatedly until two scans in a row find no process. It returns the processes that it could not end,
// with their command lines; no processes and no error mean that the tree is empty. Processes that may
// not belong to the job are returned without being signalled. It blocks for at most grace plus 5 s or
// t.ExitWait, or until ctx ends; then it returns the error of ctx and the remaining processes. The parent
// of the processes must reap them. A grace of zero skips SIGTERM.
func KillTree(ctx context.Context, t Target, grace time.Duration) ([]Process, error) {
	h := killRun{target: t, group: openGroup(t.Root), seen: make(map[ID]Process), terminated: make(map[ID]uint64)}
	defer func() { _ = unix.Close(h.group) }()
	var killAt, killed time.Time // planned, and done for the first time
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		empty, err := h.rescan()
		if empty {
			h.killGroup() // a process that forks and exits quickly can escape both scans
		}
		if err != nil || empty {
			return nil, err
		}
		if killAt.IsZero() { // the first scan may take longer than grace on a busy host
			killAt = time.Now().Add(grace)
		}
		if time.Now().Before(killAt) {
			h.terminate()
		} else {
			if killed.IsZero() {
				killed, pause = time.Now(), firstPause
			}
			refused := h.kill()
			if h.givesUp(time.Since(killed)) {
				return h.left(), refused
			}
		}
		if err := clock.Sleep(ctx, pause); err != nil {
			return h.left(), err
		}
	}
}

// killRun contains the state of one call of KillTree.
type killRun struct {
	target Target
	group  int // see openGroup
	// seen contains the processes found so far that still exist. An ending process loses its
	// environment and its parent before it releases its devices, so a process that was found once
	// is observed until it has ended.
	seen map[ID]Process
	// terminated has the processes that received SIGTERM, each with the last PID of the host before that.
	terminated map[ID]uint64
	// doubtful are the processes of the last scan that may not belong to the job.
	doubtful []Process
}

// rescan updates seen. It returns true if two scans in a row found no process, because one scan can
// miss a process that is being forked.
func (h *killRun) rescan() (empty bool, err error) {
	for range 2 {
		var found []Process
		found, h.doubtful, err = find(h.target, h.seen)
		if err != nil {
			return false, fmt.Errorf("kill tree: %w", err)
		}
		for id := range h.seen {
			if !Alive(id) {
				delete(h.seen, id)
			}
		}
		for _, p := range found {
			h.seen[p.ID] = p
		}
		if len(h.seen)+len(h.doubtful) > 0 {
			return false, nil
		}
	}
	return true, nil
}

// givesUp reports whether the wait for the processes is over, at a time after the first SIGKILL.
func (h *killRun) givesUp(waited time.Duration) bool {
	if waited <= killBound {
		return false
	}
	return waited > h.target.ExitWait || !slices.ContainsFunc(slices.Collect(maps.Values(h.seen)), Dying)
}

// Dying reports whether a process has received SIGKILL or is exiting, so that only the kernel delays its end.
// It is also true for a process that has ended since it was listed.
func Dying(p Process) bool {
	if p.Zero() {
		return false
	}
	status, _ := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/status")
	for line := range strings.Lines(string(status)) {
		if name, value, _ := strings.Cut(line, ":"); name == "SigPnd" || name == "ShdPnd" {
			if pending, _ := strconv.ParseUint(strings.TrimSpace(value), 16, 64); signalSet(pending).has(unix.SIGKILL) {
				return true
			}
		}
	}
	return p.exiting() && p.threads <= 1 || !Alive(p.ID)
}

// Traceable reports whether Survivors will notice a process of the target for as long as it exists.
func Traceable(t Target, p Process) bool {
	if t.Cgroup != "" {
		if in, err := cgroupOfProcess(p.PID); p.Zero() || err == nil && slashpath.Within(in, t.Cgroup) {
			return true
		}
	}
	env, _ := environ(p.PID)
	if len(env) == 0 {
		return p.exiting()
	}
	return slices.Contains(t.Marks, JobMarkName+"="+valueOf(env, JobMarkName))
}

// left returns the remaining processes, sorted by PID.
func (h *killRun) left() []Process {
	list := slices.AppendSeq(h.doubtful, maps.Values(h.seen))
	slices.SortFunc(list, func(a, b Process) int { return cmp.Compare(a.PID, b.PID) })
	return Describe(list)
}

// terminate sends SIGTERM to each process that has not received it.
func (h *killRun) terminate() {
	// Parents first: a shell whose command ends before the shell would run the next command. A process can
	// have the same start time as its parent, and a lower PID.
	parents := make(map[int]int, len(h.seen))
	for id, p := range h.seen {
		parents[id.PID] = p.Parent
	}
	depth := func(id ID) (n int) {
		for pid := parents[id.PID]; pid != 0 && n < len(parents); pid = parents[pid] {
			n++
		}
		return n
	}
	for _, id := range slices.SortedFunc(slices.Values(h.awaitingTerm()), func(a, b ID) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(depth(a), depth(b))) }) {
		h.terminated[id] = newestPID()
		// After a failure, SIGKILL follows later. A stopped process handles SIGTERM only after
		// SIGCONT.
		if Signal(id, unix.SIGTERM) == nil {
			_ = Signal(id, unix.SIGCONT)
		}
	}
}

// awaitingTerm returns the processes that are due for SIGTERM. It omits the work of a handler, such as the cp in a
// trap of a shell. Their PIDs identify these, because start times are too coarse.
func (h *killRun) awaitingTerm() (due []ID) {
	byPID := make(map[int]Process, len(h.seen))
	for id, p := range h.seen {
		byPID[id.PID] = p
	}
	limit := limitIn("/proc/sys/kernel/pid_max")
	ofHandler := func(p Process) bool {
		for range byPID { // a bound, because the scan is not atomic
			parent, known := byPID[p.Parent]
			if last, terminated := h.terminated[parent.ID]; terminated || !known {
				return terminated && assignedAfter(uint64(p.PID), last, limit)
			}
			p = parent
		}
		return false
	}
	for id, p := range h.seen {
		if _, terminated := h.terminated[id]; !terminated && !ofHandler(p) {
			due = append(due, id)
		}
	}
	return due
}

// newestPID returns the PID that the kernel has assigned last, or 0 if that is unknown.
func newestPID() uint64 {
	text, _ := os.ReadFile("/proc/loadavg")
	pid, _ := strconv.ParseUint(strings.TrimSpace(string(text[bytes.LastIndexByte(text, ' ')+1:])), 10, 32)
	return pid
}

// assignedAfter reports whether the kernel has assigned pid after last. PIDs wrap around at limit, so the
// two must be less than limit/2 apart.
func assignedAfter(pid, last, limit uint64) bool {
	distance := pid - last
	if pid < last {
		distance += limit
	}
	return last != 0 && distance > 0 && distance < limit/2
}

// kill sends SIGKILL to the processes and returns the last error.
func (h *killRun) kill() (refused error) {
	if h.target.Cgroup != "" {
		killCgroup(h.target.Cgroup)
	}
	h.killGroup() // each process is signalled on its own as well
	for id := range h.seen {
		if err := Signal(id, unix.SIGKILL); err != nil && !errors.Is(err, ErrGone) {
			refused = fmt.Errorf("kill tree: %w", err)
		}
	}
	return refused
}

// openGroup returns a pidfd that selects the process group of leader, even after leader was reaped. It
// returns -1 if leader no longer exists, or if the caller or one of its ancestors is in the group.
func openGroup(leader ID) int {
	fd, err := unix.PidfdOpen(leader.PID, 0)
	if err != nil {
		return -1
	}
	usable := Exists(leader) // after the open, so that the pidfd refers to leader
	for pid := range selfAndParents() {
		group, err := unix.Getpgid(pid)
		usable = usable && (err != nil || group != leader.PID)
	}
	if !usable {
		_ = unix.Close(fd)
		return -1
	}
	return fd
}

// killGroup sends SIGKILL to the process group of Root.
func (h *killRun) killGroup() {
	if h.group >= 0 && errors.Is(unix.PidfdSendSignal(h.group, unix.SIGKILL, nil, signalGroup), unix.EINVAL) {
		_ = SignalGroup(h.target.Root, unix.SIGKILL) // a kernel before 6.9
	}
}
