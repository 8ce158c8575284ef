package fsm

import (
	"slices"

	"rcd/model"
)

// A file server that is down affects every host, so a job that needs it waits instead of failing. It
// tries again when a host reports that a file system responds again, or after a pause.

// levelFileServers is the feature level from which the rules of this file apply.
const levelFileServers = 9

// reportedPauseMS is how long a job waits before it retries a host that still reports an
// unresponsive file system. Normally the host's report of a recovery ends the wait sooner. The full
// pause elapses only if the reported file system is not the one that the job needs.
const reportedPauseMS = 60 * minuteMS

// MountFaults returns the file systems and volumes that a host reports as unavailable.
func (v *View) MountFaults(host string) model.MountFaults {
	for _, d := range v.DevicesOn(host) {
		if !d.Absent {
			return d.MountFaults()
		}
	}
	return model.MountFaults{}
}

// awaitsFileServer reports whether a host has refused a job because a file system does not respond.
func (v *View) awaitsFileServer(j *model.Job) bool {
	return v.meta.Feature >= levelFileServers && j.AwaitsFileServer()
}

// fileServerPauseMS returns how long a job that awaits a file server waits before it tries again.
// reporting caches which hosts report an unresponsive file system.
func (v *View) fileServerPauseMS(j *model.Job, reporting map[string]bool) int64 {
	for _, r := range j.RefusedBy {
		if _, known := reporting[r.Host]; !known {
			reporting[r.Host] = len(v.MountFaults(r.Host).Unresponsive) > 0
		}
		if r.Cause == model.RefusalNoResponse && !reporting[r.Host] {
			return growingPauseMS(j)
		}
	}
	return reportedPauseMS
}

// noteFileServers tells settleRefused when a file system of a device's host responds again.
func (t *txn) noteFileServers(old, now *model.Device) {
	if t.meta.Feature < levelFileServers {
		return
	}
	responds := func(point string) bool { return !slices.Contains(now.MountFaults().Unresponsive, point) }
	if slices.ContainsFunc(old.MountFaults().Unresponsive, responds) {
		t.refusals.responding = append(t.refusals.responding, now.Host)
	}
}

// awaitingFileServerOn returns all ranks of the queued jobs that wait for a file system of a host.
func (v *View) awaitingFileServerOn(host string) (jobs []*model.Job) {
	for key := range v.refused.tree.Scan {
		j := v.jobs.get(key.Number)
		if r := j.RefusalOf(host); r != nil && r.Cause == model.RefusalNoResponse {
			jobs = append(jobs, v.Ranks(j)...)
		}
	}
	return jobs
}

// mayHaveMistypedVolume reports whether a refusal may be due to a mistyped volume directory: the
// directory is unusable, and the job has never run. Such a job does not keep waiting for a host
// that it is pinned to.
func (v *View) mayHaveMistypedVolume(j *model.Job, cause model.Refusal) bool {
	return v.meta.Feature >= levelFileServers && cause == model.RefusalDirectory && !j.Phase().RanBefore
}
