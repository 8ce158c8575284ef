package fsm

import (
	"slices"

	"rcd/internal/sorted"
	"rcd/model"
	"rcd/scheduler"
)

// Users take turns, so one user's many jobs cannot starve the others. But a large job can wait for
// hours, and each small job that its owner starts meanwhile would send it back in the queue. A
// large job's waiting time therefore counts from its submission, unless it is one of many similar
// jobs. That applies once its owner's earlier, smaller jobs have started.

const levelOwnOrder = 12 // scheduler.Scheduler.OwnOrder

// A job is one of many if its owner queued another job of the same size within batchMS, as a
// submission loop does, or has manyJobs such jobs queued. Only the owner's newest recentJobs jobs
// are examined.
const (
	batchMS    = minuteMS
	manyJobs   = 20
	recentJobs = 500
)

// isLarge computes Job.Large for a job submitted at uptimeMS that is not an array member. replaces
// is the number of a queued job to ignore.
func (v *View) isLarge(j *model.Job, uptimeMS int64, replaces uint64) bool {
	singleDevice := j.PerHost() == 1 && j.Hosts <= 1
	if v.meta.Feature < levelQueue || j.Preemptible || singleDevice {
		return false
	}
	return !v.isOneOfMany(j, uptimeMS, replaces) && (j.Hosts > 1 || !v.fitsTwice(j))
}

// fitsTwice reports whether a host has matching devices for two jobs of this size.
func (v *View) fitsTwice(j *model.Job) bool {
	if pinned := j.PinnedDevices(); pinned != nil {
		host, _ := model.SplitDeviceID(pinned[0])
		return len(slices.DeleteFunc(withoutSlots(v.DevicesOn(host)), (*model.Device).IsPart)) >= 2*len(pinned)
	}
	parsed, err := v.parseSelector(j.Selector)
	if err != nil {
		return false
	}
	whole := scheduler.NeedsWhole(&j.JobSpec, parsed)
	unfit := func(d *model.Device) bool {
		if d.Absent {
			return true
		}
		unwantedSlice := whole && scheduler.IsSlice(d)
		return unwantedSlice || scheduler.SkipsDisplay(parsed, d) || !parsed.MatchStable(d.Label)
	}
	needed := 2 * j.PerHost() // capturing j below would move each submitted job to the heap
	// Matching a selector is expensive, so check the host's device count first.
	enough := func(devices []*model.Device) bool {
		return len(devices) >= needed && len(slices.DeleteFunc(devices, unfit)) >= needed
	}
	var ofHost []*model.Device
	for _, d := range v.devices.scan {
		if len(ofHost) > 0 && d.Host != ofHost[0].Host {
			if enough(ofHost) {
				return true
			}
			ofHost = ofHost[:0]
		}
		ofHost = append(ofHost, d)
	}
	return enough(ofHost)
}

func (v *View) isOneOfMany(j *model.Job, uptimeMS int64, replaces uint64) (many bool) {
	read, queued := 0, 0
	sorted.SetTree(v.bySubmitter.tree).Descend(namedKey{j.Submitter, lastOrder}, func(k namedKey) bool {
		if k.name != j.Submitter {
			return false
		}
		if other := v.jobs.get(k.Number); k.Number != replaces && awaitsTurn(other) && sameSize(other, j) {
			queued++
			many = uptimeMS-other.QueuedUptimeMS < batchMS || queued == manyJobs
		}
		read++
		return !many && read < recentJobs
	})
	return many
}

func sameSize(a, b *model.Job) bool {
	return a.PerHost() == b.PerHost() && max(a.Hosts, 1) == max(b.Hosts, 1) && a.Preemptible == b.Preemptible
}
