package api

import (
	"fmt"
	"maps"
	"slices"

	"rcd/model"
	"rcd/wire"
)

// mountProblems lists the reachable hosts that lack a file system or volume that jobs have needed.
func (v *view) mountProblems() (out []wire.Problem) {
	for _, a := range v.Agents() {
		if a.Silent {
			continue
		}
		add := func(code, command, title, rest string) {
			out = append(out, stated(wire.Problem{Code: code, Host: a.Host, Command: command, ReturnsByItself: true}, title, rest))
		}
		const effect = ", so jobs with files there cannot start on that host. "
		faults := v.MountFaults(a.Host)
		if points := faults.Unresponsive; len(points) > 0 {
			add(wire.ProblemMountUnresponsive, "rc ps", areNamed(points)+" not responding on host "+a.Host, effect+"Check the file server and the network")
		}
		if points := faults.Unmounted; len(points) > 0 {
			add(wire.ProblemMountMissing, "", areNamed(points)+" not mounted on host "+a.Host,
				effect+"Mount the file system, or if it is no longer used, remove it from /etc/fstab and restart the agent")
		}
		if paths, job := v.unusableVolumes(a.Host, faults.Volumes); job != nil {
			add(wire.ProblemVolumeUnusable, "rc describe "+job.ID(), "host "+a.Host+" cannot use the directory of volume "+firstNamed(paths),
				fmt.Sprintf(", so %s ran on %s instead. Mount or create the directory on %s, or list only the hosts that have it", job.ID(), job.Host, a.Host))
		}
	}
	return out
}

// unusableVolumes returns the quoted paths of the volumes (host directories mounted into jobs) that
// host has reported as unusable, and a job that needed one. It includes a volume only if the job
// then started on another host, since otherwise the user may just have mistyped the path. example
// is nil if there are none.
func (v *view) unusableVolumes(host string, reported []model.JobVolume) (_ []string, example *model.Job) {
	paths := map[string]bool{}
	for _, volume := range reported {
		j := v.Job(volume.Job)
		if j == nil || volume.Index >= len(j.Volumes) || j.Host == host || j.Host == "" {
			continue
		}
		exited := j.End == model.EndExited
		if j.StartUptimeMS != 0 || exited {
			paths[fmt.Sprintf("%q", j.Volumes[volume.Index].Path)], example = true, j
		}
	}
	return slices.Sorted(maps.Keys(paths)), example
}
