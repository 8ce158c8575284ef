package proc

import (
	"os"
	"strconv"

	"rcd/internal/text/slashpath"
)

// contained returns the processes of a target that are in another PID namespace than the caller.
func contained(t Target) (all []Process) {
	own, _ := os.Readlink("/proc/self/ns/pid")
	found, _ := Find(t)
	for _, p := range found {
		if space := pidNamespace(p.PID); space != "" && space != own {
			all = append(all, p)
		}
	}
	return all
}

// Gather moves the processes of a container into the cgroup of its job, and returns how many were
// outside. They may have forked meanwhile: all are inside when it has found some, and moved none.
func Gather(t Target, cgroup string) (found, moved int, err error) {
	for _, p := range contained(t) {
		found++
		if in, err := cgroupOfProcess(p.PID); err != nil || slashpath.Within(in, cgroup) || !Alive(p.ID) {
			continue
		}
		switch err := writeTo(cgroup, "cgroup.procs", strconv.Itoa(p.PID)); {
		case err == nil:
			moved++
		case Alive(p.ID):
			return found, moved, err
		}
	}
	return found, moved, nil
}
