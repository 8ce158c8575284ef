package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// The state machine keeps no registry of volumes. model.JobSpec.SelectHosts restricts a selector
// to the hosts of a job's volumes, and this file covers the jobs that bypass selectors.

// levelMultiNodeAdvice is the feature level from which a rejection includes multiNodeAdvice. The
// change needs a level because replaying an older Raft log must reproduce the old text exactly.
const levelMultiNodeAdvice = 10

// checkVolumeHost rejects a job that is tied to a host without one of its volumes.
func checkVolumeHost(host string, s *model.JobSpec) outcome {
	for _, v := range s.Volumes {
		if !v.IsOn(host) {
			return reject(command.NoMatchingDevice, "volume %q is on %s, not on %s; use a device there, or move the volume with rc volume move",
				short(v.Path), hostList(v.Hosts), host).with(steps.ListDevices)
		}
	}
	return outcome{}
}

func hostList(hosts []string) string { return short(strings.Join(hosts, ", ")) }

// blameVolumes rewrites the rejection of a job that the cluster could run without its volumes.
func (t *txn) blameVolumes(s *model.JobSpec, rejection outcome) outcome {
	if len(s.Volumes) == 0 || s.Pinned != "" {
		return rejection
	}
	anywhere := withoutVolumes(*s)
	if other := t.checkDevices(&anywhere); other.Code != command.OK {
		return other
	}
	hosts, restricted := s.Volumes.Hosts()
	isRegistered := func(host string) bool { return len(t.DevicesOn(host)) > 0 }
	switch {
	case !restricted:
	case !slices.ContainsFunc(hosts, isRegistered):
		rejection.Message = fmt.Sprintf("the job's volumes are on %s, but the cluster has no such host; correct the volumes in .rc.yaml or --volume", hostList(hosts))
		rejection.Steps = []suggest.Step{steps.ListHosts}
	case s.Hosts > 1 && t.meta.Feature >= levelMultiNodeAdvice:
		rejection.Message, rejection.Steps = multiNodeAdvice(s, hosts), nil // it ends with its own command
	default:
		rejection.Message = fmt.Sprintf("the job's volumes restrict it to %s, but its requirements need other hosts; request less, or move the volumes with rc volume move", hostList(hosts))
	}
	return rejection
}

// multiNodeAdvice explains the rejection of a multi-node job whose volumes restrict it to hosts. A
// move cannot help, because it leaves the volumes on one host.
func multiNodeAdvice(s *model.JobSpec, hosts []string) string {
	var omit, share []string
	for _, v := range s.Volumes {
		if len(v.Hosts) == 0 {
			continue
		}
		name := short(v.Path)
		omit = append(omit, "--volume "+textfmt.ShellWord(name+"="))
		add := "rc volume add " + textfmt.ShellWord(name) + " --on HOST,HOST"
		// rc can copy only managed read-only volumes to several hosts. Others need a shared
		// directory.
		if v.Mode != model.VolumeReadOnly || strings.HasPrefix(v.Dir, "/") {
			add += " --dir DIR"
		}
		share = append(share, add)
	}
	return fmt.Sprintf("the job needs %d hosts, but its volumes restrict it to %s; omit them with %s, or put them on more hosts, where DIR is on a shared file system: %s",
		s.Hosts, hostList(hosts), strings.Join(omit, " "), strings.Join(share, " && "))
}

// withoutVolumes returns a job as it would be if it had been submitted without volumes.
func withoutVolumes(s model.JobSpec) model.JobSpec {
	s.Volumes = nil
	s.Selector = model.WithoutProtocol(s.Selector)
	s.SelectHosts()
	return s
}

// volumeSubdir returns the model.JobSpec.VolumeSubdir of a new, numbered job. Array members get
// separate subdirectories so that they do not resume or overwrite each other's checkpoints.
func (v *View) volumeSubdir(j *model.Job) string {
	if !j.Volumes.HasOutputs() {
		return ""
	}
	if predecessor := v.jobs.get(j.Resume); predecessor != nil && predecessor.VolumeSubdir != "" {
		return predecessor.VolumeSubdir
	}
	if j.InArray() {
		return model.MemberSubdir(j.Array, j.Number)
	}
	return j.VolumeSubdir
}

// checkArrayVolumes rejects an array whose members would all resume in one output directory.
func checkArrayVolumes(s *model.JobSpec) outcome {
	if s.Resume != 0 && s.Volumes.HasOutputs() {
		return reject(command.BadRequest, "array members have separate directories in output volumes, so they cannot all resume %s; omit --resume, and read the checkpoint from a read-only volume", model.JobID(s.Resume))
	}
	return outcome{}
}
