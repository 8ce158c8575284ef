package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/text/slashpath"
)

// Check is the result of a search for leftover processes of jobs.
type Check struct {
	// Checked is false if a process could not be read. Then the result proves nothing, whatever
	// Found contains.
	Checked bool
	// Found contains the processes with the mark of a job, or in the cgroup of a job, that are in
	// none of the known trees, with their command lines. An entry with the zero ID represents
	// processes in a cgroup that are not visible.
	Found []Process
	// Marks contains the IDs of the marks of Found, in no order and possibly repeated.
	Marks []string
	// Unreadable describes the first process that could not be read and the number of others, for
	// the log.
	Unreadable string
}

// exitPatience is how long to wait for exiting processes, whose job can no longer be determined.
const exitPatience = time.Second

// Survivors finds processes on the host that have the mark of a job, or are in the cgroup of a job,
// and belong to none of the known trees. If there are none, the devices can be used again. counts
// receives the ID of a mark and reports whether the job counts; nil: all count. The Above processes
// of the targets, the caller and its ancestors are ignored, because they may run in a job
// themselves. Processes in another PID namespace are not visible. They count if they are in the
// cgroup of a job whose directory is directly below jobs, or is unknown; other installations do not
// affect the devices of this host. The call takes up to a second if processes are exiting.
func Survivors(known []Target, jobs string, counts func(markID string) bool) (Check, error) {
	if counts == nil {
		counts = func(string) bool { return true }
	}
	var hanging map[ID]bool // the processes that were exiting in all scans; a later one was alive, or did not exist
	for deadline := time.Now().Add(exitPatience); ; time.Sleep(lastPause) {
		check, leaving, err := scanForSurvivors(known, jobs, counts)
		leaving = slices.DeleteFunc(leaving, func(p Process) bool { return hanging != nil && !hanging[p.ID] })
		if err != nil || len(leaving) == 0 {
			return check, err
		}
		hanging = make(map[ID]bool, len(leaving))
		for _, p := range leaving {
			hanging[p.ID] = true
		}
		if time.Now().After(deadline) {
			// The process hangs in its exit and may still have open devices.
			check.Checked = false
			if check.Unreadable == "" {
				check.Unreadable = fmt.Sprintf("process %d (%s), which hangs in its exit", leaving[0].PID, leaving[0].Command)
			}
			return check, nil
		}
	}
}

func scanForSurvivors(known []Target, jobs string, counts func(markID string) bool) (check Check, leaving []Process, err error) {
	list, closed, err := visible()
	if err != nil {
		return Check{}, nil, err
	}
	excluded := make(map[ID]bool)
	for _, t := range known {
		members, err := Find(t)
		if err != nil {
			return Check{}, nil, err
		}
		for _, p := range members {
			excluded[p.ID] = true
		}
		excluded[t.Above] = true
	}
	s := scan{list: list, byPID: make(map[int]int, len(list))}
	for i, p := range list {
		s.byPID[p.PID] = i
	}
	own := selfAndParents()
	inCgroups, err := s.cgroupsBeyond(known, jobs, counts)
	if err != nil {
		return Check{}, nil, err
	}
	check = Check{Checked: true, Found: inCgroups.invisible, Marks: inCgroups.marks}
	unread := 0
	for _, p := range list {
		if excluded[p.ID] || own[p.PID] {
			continue
		}
		if inCgroups.pids[p.PID] {
			check.Found = append(check.Found, p)
			continue
		}
		env, err := environ(p.PID)
		switch {
		case errors.Is(err, ErrGone):
		case errors.Is(err, os.ErrPermission), errors.Is(err, ErrNoResponse):
			check.Checked = false
			if unread++; check.Unreadable == "" {
				check.Unreadable = fmt.Sprintf("process %d (%s)", p.PID, p.Command)
			}
		case err != nil:
			return Check{}, nil, err
		case isMark(valueOf(env, JobMarkName)):
			if id := MarkID(valueOf(env, JobMarkName)); counts(id) {
				check.Found, check.Marks = append(check.Found, p), append(check.Marks, id)
			}
		case p.exiting() && len(env) == 0:
			leaving = append(leaving, p)
		}
	}
	if unread > 1 {
		check.Unreadable += fmt.Sprintf(" and %d more", unread-1)
	}
	if closed > 0 {
		check.Checked, check.Unreadable = false, fmt.Sprintf("%d of other users", closed)
	}
	if why := hidden(); why != "" {
		check.Checked, check.Unreadable = false, why
	}
	check.Found = Describe(check.Found)
	return check, leaving, nil
}

// cgroupMembers are the processes in the cgroups of some jobs.
type cgroupMembers struct {
	marks     []string     // the IDs of the jobs' marks
	pids      map[int]bool // the visible ones
	invisible []Process    // one for each cgroup with only invisible members
}

// cgroupsBeyond returns the members of the cgroups of all jobs that count, without the known ones.
// If no member is visible, the directory of the job must be directly below jobs, or unknown.
func (s *scan) cgroupsBeyond(known []Target, jobs string, counts func(markID string) bool) (cgroupMembers, error) {
	found := cgroupMembers{pids: make(map[int]bool)}
	cgroups, err := JobCgroups()
	if err != nil {
		return found, err
	}
	for _, c := range cgroups {
		isKnown := slices.ContainsFunc(known, func(t Target) bool { return t.Cgroup != "" && slashpath.Within(c.Path, t.Cgroup) })
		id := markIDOf(c.Path)
		if !c.Populated || isKnown || !counts(id) {
			continue
		}
		members, err := cgroupPIDs(c.Path)
		if err != nil {
			return found, err
		}
		visible := false
		for _, pid := range members {
			if _, ok := s.byPID[pid]; ok {
				visible, found.pids[pid] = true, true
			}
		}
		switch {
		case visible:
		case c.Owner == "" || filepath.Dir(c.Owner) == jobs:
			found.invisible = append(found.invisible, invisibleIn(c.Path))
		default:
			continue
		}
		found.marks = append(found.marks, id)
	}
	return found, nil
}

// flagKernelThread is PF_KTHREAD of the kernel.
const flagKernelThread = 0x200000

// kernelThread reports whether this is a kernel thread, which has no environment and no program. No
// process can pretend to be one.
func (p Process) kernelThread() bool { return p.flags&flagKernelThread != 0 }

// hidden returns why List may miss running processes, or "". /proc can be mounted so that processes
// of other users are not listed or not readable. A scan that cannot see them proves nothing.
func hidden() string {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var capabilities [2]unix.CapUserData
	if unix.Capget(&header, &capabilities[0]) == nil && capabilities[0].Effective&(1<<unix.CAP_SYS_PTRACE) != 0 {
		return "" // it allows to see and read every process
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // if /proc is missing, the scan reports that
	if value := hidePID(string(mounts)); value != "" {
		return fmt.Sprintf("processes of other users, because /proc is mounted with hidepid=%s", value)
	}
	return ""
}

// hidePID returns the mount option of /proc that hides processes, or "". The last mount on a path is
// the visible one.
func hidePID(mounts string) (value string) {
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		// Only spaces separate the fields, and the source can be empty.
		fields, super := strings.Split(before, " "), strings.Split(strings.TrimSuffix(after, "\n"), " ")
		if len(fields) < 5 || fields[4] != "/proc" || len(super) < 3 {
			continue
		}
		value = ""
		for option := range strings.SplitSeq(super[2], ",") {
			if v, ok := strings.CutPrefix(option, "hidepid="); ok && v != "0" && v != "off" {
				value = v
			}
		}
	}
	return value
}

// Alone reports whether the calling process is the first of its PID namespace and the only one
// running there. Then no process of an earlier agent can be left.
func Alone() bool {
	if os.Getpid() != 1 || hidden() != "" {
		return false
	}
	if self, err := os.Readlink("/proc/self"); err != nil || self != "1" {
		return false // /proc shows another namespace
	}
	list, closed, err := visible()
	return err == nil && len(list) == 1 && closed == 0
}
