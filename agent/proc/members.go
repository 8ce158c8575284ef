package proc

import (
	"os"
	"strconv"
)

// Members returns the PIDs of the running processes of several jobs, from one scan. It is for the user of
// the jobs, and omits the caller and its ancestors. Root is not used. Marks are for a job in a container:
// they identify its first process, and all others in the PID namespace of that one belong to the job, too.
func Members(jobs []Target) (map[int]bool, error) {
	list, err := List()
	if err != nil {
		return nil, err
	}
	s := scan{list: list, byPID: map[int]int{}, children: map[int][]int{}, never: selfAndParents(), in: map[int]bool{}}
	for i, p := range list {
		s.byPID[p.PID] = i
		s.children[p.Parent] = append(s.children[p.Parent], i)
	}
	for _, s.target = range jobs {
		s.byHiddenDescent()
		s.byContainer()
		if _, err := s.byCgroup(); err != nil {
			return nil, err
		}
	}
	pids := make(map[int]bool, len(s.in))
	for i := range s.in {
		pids[list[i].PID] = true
	}
	return pids, nil
}

// byHiddenDescent adds the descendants of Above, even if /proc hides that process from the caller.
func (s *scan) byHiddenDescent() {
	above := s.target.Above
	if above.Zero() {
		return
	}
	if _, reused := s.byPID[above.PID]; reused && !s.sees(above) {
		return
	}
	for _, child := range s.children[above.PID] {
		if s.list[child].Start >= above.Start {
			s.add(child)
		}
	}
}

// byContainer adds the processes with the marks and their descendants. If they have a PID namespace of
// their own, it adds all processes in it.
func (s *scan) byContainer() {
	if len(s.target.Marks) == 0 {
		return
	}
	host, containers := pidNamespace(os.Getpid()), map[string]bool{}
	for i, p := range s.list {
		if p.Start >= s.target.Since && s.target.marks(p.PID) {
			s.add(i)
			containers[pidNamespace(p.PID)] = true
		}
	}
	for i, p := range s.list {
		if ns := pidNamespace(p.PID); ns != "" && ns != host && containers[ns] {
			s.add(i)
		}
	}
}

// pidNamespace returns "" for a process that has ended or that the caller must not inspect.
func pidNamespace(pid int) string {
	name, _ := Inspect("/proc/"+strconv.Itoa(pid)+"/ns/pid", os.Readlink)
	return name
}
