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
		add := func(code, command, text string) {
			out = append(out, wire.Problem{Code: code, Host: a.Host, Message: text, Command: command, ReturnsByItself: true})
		}
		faults := v.MountFaults(a.Host)
		if points := faults.Unresponsive; len(points) > 0 {
			add(wire.ProblemMountUnresponsive, "rc ps", fmt.Sprintf(
				"%s not responding on host %s, so jobs with files there cannot start on that host. Check the file server and the network", areNamed(points), a.Host))
		}
		if points := faults.Unmounted; len(points) > 0 {
			add(wire.ProblemMountMissing, "", fmt.Sprintf(
				"%s not mounted on host %s, so jobs with files there cannot start on that host. Mount the file system, or if it is no longer used, remove it from /etc/fstab and restart the agent", areNamed(points), a.Host))
		}
		if text, job := v.unusableVolumes(a.Host, faults.Volumes); text != "" {
			add(wire.ProblemVolumeUnusable, "rc describe "+model.JobID(job), text)
		}
	}
	return out
}

// unusableVolumes describes the volumes (host directories mounted into jobs) that host has reported
// as unusable, and returns the number of a job that needed one. It includes a volume only if the
// job then started on another host, since otherwise the user may just have mistyped the path. text
// is "" if there are none.
func (v *view) unusableVolumes(host string, reported []model.JobVolume) (text string, job uint64) {
	paths := map[string]bool{}
	var example *model.Job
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
	if example == nil {
		return "", 0
	}
	return fmt.Sprintf("host %s cannot use the directory of volume %s, so %s ran on %s instead. Mount or create the directory on %[1]s, or list only the hosts that have it",
		host, firstNamed(slices.Sorted(maps.Keys(paths))), model.JobID(example.Number), example.Host), example.Number
}
