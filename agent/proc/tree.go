package proc

import (
	"errors"
	"os"
	"slices"
	"time"
)

// Target defines the processes of one job. A process belongs to the job if one of the rules applies
// to it or to one of its ancestors.
type Target struct {
	// Root is the main process of the job. If it leads a session, all processes in that session
	// belong to the job. After Root has ended, the session keeps its number while it has members,
	// because the kernel does not reuse the PID. After that, the number may belong to another
	// session. So without Root, one of the members must belong to the job by another rule, if
	// another rule is set. Otherwise the members are doubtful, unless Above is running, which would
	// be their ancestor.
	Root ID
	// Above is a child subreaper that has only processes of the job as descendants. It does not
	// belong to the job itself.
	Above ID
	// Marks are NAME=VALUE entries. A process with all of them in its environment belongs to the
	// job.
	Marks []string
	// Since is the earliest start time for which Marks count, in ticks since boot. An older process
	// cannot belong to this job. It may belong to a job with the same number in another
	// installation, in which this one runs. Zero: the start of Root.
	Since uint64
	// Cgroup is the path of the job's cgroup, or "". All processes in it or below it belong to the
	// job, even if they have changed their session, parent and environment. A removed cgroup counts
	// as empty.
	Cgroup string
	// ExitWait is how long KillTree waits after SIGKILL for processes that are Dying, if that is above 5 s.
	ExitWait time.Duration
	// Leader has led the session of a job with a terminal, and has ended. The rules for the session of an
	// ended Root apply.
	Leader ID
}

// ancestorLimit limits the number of ancestors.
const ancestorLimit = 1000

// Find returns the running processes of the tree, in no order. The calling process, its ancestors
// and doubtful processes are never included. One scan can miss a process that is being forked;
// KillTree scans repeatedly. With a cgroup, no process is missed: if the kernel reports processes
// in it and the scan found none, the result is one process with the zero ID and a Command that says
// so.
func Find(t Target) ([]Process, error) {
	found, _, err := find(t, nil)
	return found, err
}

// find is like Find, and also returns the doubtful processes. known are members that were found
// before.
func find(t Target, known map[ID]Process) (found, doubtful []Process, err error) {
	list, err := List()
	if err != nil {
		return nil, nil, err
	}
	s := scan{target: t, list: list, byPID: make(map[int]int, len(list)), children: make(map[int][]int, len(list)), in: make(map[int]bool)}
	for i, p := range list {
		s.byPID[p.PID] = i
		s.children[p.Parent] = append(s.children[p.Parent], i)
	}
	s.never = selfAndParents()
	s.bySession()
	s.byDescent()
	if err := s.byMarks(); err != nil {
		return nil, nil, err
	}
	// This comes late, so that a process that was listed and is in the cgroup now was in it at the
	// time of the scan.
	invisible, err := s.byCgroup()
	if err != nil {
		return nil, nil, err
	}
	doubtful = append(s.byLostSession(t.Root, known), s.byLostSession(t.Leader, known)...)
	for i := range s.list {
		if s.in[i] {
			found = append(found, s.list[i])
		}
	}
	if len(found) == 0 && invisible {
		found = append(found, invisibleIn(t.Cgroup))
	}
	return found, doubtful, nil
}

// invisibleIn returns a placeholder for processes in a cgroup that are not visible: they were just
// forked, or are in another PID namespace.
func invisibleIn(cgroup string) Process {
	return Process{Command: "invisible processes in cgroup " + cgroup}
}

// Marked returns the PIDs of the running processes that have an entry NAME=VALUE in their environment,
// of their descendants, and of all others in the cgroups of their jobs. The caller and its ancestors are
// not included. Other users can set such an entry, too.
func Marked(entry string) (map[int]bool, error) {
	found, err := Find(Target{Marks: []string{entry}})
	if err != nil {
		return nil, err
	}
	pids := make(map[int]bool, len(found))
	for _, p := range found {
		pids[p.PID] = true
	}
	cgroups, err := JobCgroups()
	if err != nil {
		return nil, err
	}
	for _, c := range cgroups {
		members, err := cgroupPIDs(c.Path)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(members, func(pid int) bool { return pids[pid] }) {
			for _, pid := range members {
				pids[pid] = true
			}
		}
	}
	return pids, nil
}

// scan is one scan of the process table. Members are indexes into list.
type scan struct {
	target   Target
	list     []Process
	byPID    map[int]int
	children map[int][]int
	never    map[int]bool // pids
	in       map[int]bool
}

// add adds a process and its descendants. It omits the caller and its ancestors, but not other
// descendants of a member.
func (s *scan) add(i int) {
	if s.in[i] || s.never[s.list[i].PID] {
		return
	}
	s.in[i] = true
	s.addBelow(i)
}

// addBelow omits processes that are older than their parent. The table is not read at one moment,
// so the parent may have ended and its PID may now belong to a process of the job.
func (s *scan) addBelow(parent int) {
	for _, child := range s.children[s.list[parent].PID] {
		if s.list[child].Start >= s.list[parent].Start {
			s.add(child)
		}
	}
}

func (s *scan) byDescent() {
	if i, ok := s.byPID[s.target.Root.PID]; ok && s.list[i].ID == s.target.Root {
		s.add(i)
	}
	if i, ok := s.byPID[s.target.Above.PID]; ok && s.list[i].ID == s.target.Above {
		s.addBelow(i)
	}
}

// byMarks reads environments, which is slow, only for processes that are young enough and not yet
// added.
func (s *scan) byMarks() error {
	if len(s.target.Marks) == 0 {
		return nil
	}
	since := s.target.Since
	if since == 0 {
		since = s.target.Root.Start
	}
	for i, p := range s.list {
		if s.in[i] || s.never[p.PID] || p.Start < since {
			continue
		}
		env, err := environ(p.PID)
		if errors.Is(err, ErrGone) || errors.Is(err, os.ErrPermission) {
			// The caller could not signal a process of another user either.
			continue
		}
		if errors.Is(err, ErrNoResponse) && s.target.Cgroup != "" {
			continue // byCgroup adds it if it belongs to the job
		}
		if err != nil {
			return err
		}
		lacks := func(mark string) bool { return !hasEntry(env, mark) }
		if !slices.ContainsFunc(s.target.Marks, lacks) && Exists(p.ID) { // and its PID was not reused meanwhile
			s.add(i)
		}
	}
	return nil
}

// byCgroup reports whether the cgroup has members that the scan did not find.
func (s *scan) byCgroup() (invisible bool, err error) {
	if s.target.Cgroup == "" {
		return false, nil
	}
	populated, err := cgroupPopulated(s.target.Cgroup)
	if err != nil || !populated {
		return false, err
	}
	pids, err := cgroupPIDs(s.target.Cgroup)
	if err != nil {
		return false, err
	}
	invisible = len(pids) == 0
	for _, pid := range pids {
		if s.never[pid] {
			continue
		}
		// The cgroup contains the process that has the PID now, which must be the listed one.
		if i, ok := s.byPID[pid]; ok && Exists(s.list[i].ID) {
			s.add(i)
		} else {
			invisible = true
		}
	}
	return invisible, nil
}

// bySession adds the session of a root that still exists, even as a zombie. Until the root is
// reaped, its PID cannot be reused.
func (s *scan) bySession() {
	if root := s.target.Root; s.sees(root) || Exists(root) {
		for _, i := range s.inSession(root) {
			s.add(i)
		}
	}
}

// byLostSession adds the session of a root that no longer exists if one of its members is known to
// belong to the job, because then the session number was not reused. Otherwise it returns the
// members as doubtful. If Above is running, it is an ancestor of every process of the job, so the
// members belong to another session. known are members that were found before.
func (s *scan) byLostSession(root ID, known map[ID]Process) (doubtful []Process) {
	members := s.inSession(root)
	t := s.target
	certain := len(t.Marks) == 0 && t.Above.Zero() && t.Cgroup == "" // no other rule exists
	for _, i := range members {
		_, seen := known[s.list[i].ID]
		certain = certain || s.in[i] || seen
	}
	for _, i := range members {
		switch {
		case certain:
			s.add(i)
		case !s.never[s.list[i].PID] && !s.sees(t.Above):
			doubtful = append(doubtful, s.list[i])
		}
	}
	return doubtful
}

// inSession returns the processes in the session with the number of the root, or none if another
// process has its PID, because then the session is empty.
func (s *scan) inSession(root ID) (members []int) {
	if i, ok := s.byPID[root.PID]; root.Zero() || ok && s.list[i].ID != root {
		return nil
	}
	for i, p := range s.list {
		if p.Session == root.PID && p.Start >= root.Start {
			members = append(members, i)
		}
	}
	return members
}

// sees reports whether the scan has found this process.
func (s *scan) sees(id ID) bool {
	i, ok := s.byPID[id.PID]
	return ok && s.list[i].ID == id
}
