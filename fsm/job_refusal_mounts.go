package fsm

import (
	"slices"

	"rcd/model"
)

// A file server that is down affects every host, so a job that needs it waits instead of failing. It
// tries again when a host reports that a file system responds again, or after a pause.

// levelFileServers is the feature level from which the rules of this file apply.
const levelFileServers = 9

// levelResumedSyncs is the feature level from which a copy shortens the pause; see syncPauseMS.
const levelResumedSyncs = 11

// syncPauseMS is the time from the end of a copy on a host to the next try of its submitter's jobs
// there. A host refuses a job in the same way after an interrupted rc volume sync, and any copy may have
// completed that sync. An early try is harmless: while the host keeps a job from starting, the job is only
// assigned, so rc volume sync counts it as queued. The pause covers a refusal reported after the copy.
const syncPauseMS = 3000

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

// mountCache holds what fileServerPauseMS has looked up. Its maps are never iterated.
type mountCache struct {
	reporting map[string]bool      // by host: it reports an unresponsive file system
	copyEnds  map[userOnHost]int64 // see recentCopyEnds; nil until it is needed
}

type userOnHost struct{ submitter, host string }

// fileServerPauseMS returns how long after its last refusal a job that awaits a file server tries again.
func (v *View) fileServerPauseMS(j *model.Job, cache *mountCache) int64 {
	var lastMS int64
	for _, r := range j.RefusedBy {
		lastMS = max(lastMS, r.UptimeMS)
	}
	pauseMS := int64(reportedPauseMS)
	for _, r := range j.RefusedBy {
		if r.Cause != model.RefusalNoResponse {
			continue
		}
		if _, known := cache.reporting[r.Host]; !known {
			cache.reporting[r.Host] = len(v.MountFaults(r.Host).Unresponsive) > 0
		}
		if !cache.reporting[r.Host] {
			pauseMS = min(pauseMS, growingPauseMS(j))
		}
		if v.meta.Feature < levelResumedSyncs || len(j.Volumes) == 0 {
			continue
		}
		if cache.copyEnds == nil {
			cache.copyEnds = v.recentCopyEnds()
		}
		if endMS, ok := cache.copyEnds[userOnHost{j.Submitter, r.Host}]; ok && endMS+syncPauseMS > r.UptimeMS {
			pauseMS = min(pauseMS, endMS+syncPauseMS-lastMS)
		}
	}
	return pauseMS
}

// recentCopyEnds returns the uptime at which each user's last copy on each host has ended, if that was
// recently. It omits the copies for a job, which never sync a volume.
func (v *View) recentCopyEnds() map[userOnHost]int64 {
	ends := map[userOnHost]int64{}
	for key := range v.transfers.tree.Reverse {
		if v.UptimeMS()-key.At > recentTransferMS {
			break
		}
		if c := v.jobs.get(key.Number); c.Kind == model.KindCopy && c.Of == 0 {
			who := userOnHost{c.Submitter, c.Host}
			ends[who] = max(ends[who], key.At)
		}
	}
	return ends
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
