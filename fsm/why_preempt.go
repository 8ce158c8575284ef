package fsm

import (
	"fmt"
	"iter"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// preemptibleReason is the first wait reason shown for a preemptible job that has matching devices.
var preemptibleReason = WaitReason{Code: WaitPreemptible, Message: "it is preemptible, so it waits for devices that no ordinary job can use"}

// open returns the devices that are free for the job, or that it could claim from preemptible jobs.
func (s *survey) open() []candidate {
	return append(slices.DeleteFunc(slices.Clone(s.busy), func(c candidate) bool { return !s.mayClaim(c.device) }), s.free...)
}

// mayClaim reports whether the surveyed job could preempt the job on d, which must be in service.
func (s *survey) mayClaim(d *model.Device) bool {
	if d.Victim == nil || d.ClaimedBy != 0 || s.job.NoWait {
		return false
	}
	if !s.job.Preemptible {
		return true
	}
	return d.AwaitedBy == 0 && s.view.mayEvict(s.job, d)
}

// freeFor is like freeMS, but accounts for the surveyed job preempting the job on d.
func (v *View) freeFor(s *survey, d *model.Device, nowMS int64) int64 {
	limitMS := v.freeMS(d, nowMS)
	if !d.InPool() || !s.mayClaim(d) {
		return limitMS
	}
	stoppedMS := nowMS + max(d.Victim.DueMS(v.settings.PreemptAfter())-v.uptimeAt(nowMS), 0) + v.stopMS(v.firstOn(d))
	if limitMS == 0 {
		return stoppedMS
	}
	return min(limitMS, stoppedMS)
}

// inUse returns the wait reasons for in-service devices that are busy, claimed, or waiting for
// other ranks to finish.
func (v *View) inUse(s *survey, nowMS int64) (reasons []WaitReason) {
	onHost := map[string]int{} // never iterated
	for _, c := range slices.Concat(s.free, s.busy, s.out) {
		onHost[c.device.Host]++
	}
	var held, claimed, waiting []candidate
	for _, c := range s.busy {
		switch {
		case onHost[c.device.Host] < s.job.PerHost(): // too few matching devices on this host anyway
		case c.device.ClaimedBy != 0, c.device.AwaitedBy != 0 && c.device.Lease == 0:
			claimed = append(claimed, c)
		case c.device.HandOverAtMS != 0:
			waiting = append(waiting, c)
		default:
			held = append(held, c)
		}
	}
	if len(waiting) > 0 {
		r := WaitReason{Code: WaitClaimed, Message: waiting[0].device.ID + " will be free within seconds, once its previous job has stopped on its other hosts"}
		r.Devices, r.More = v.waitDevices(waiting, nowMS)
		reasons = append(reasons, r)
	}
	if len(held) > 0 {
		reasons = append(reasons, v.busy(s, held, nowMS))
	}
	if len(claimed) == 0 {
		return reasons
	}
	first := claimed[0].device
	claimant := v.jobs.get(first.Claimant())
	r := WaitReason{Code: WaitClaimed, Message: fmt.Sprintf("%s is kept for %s", first.ID, v.ownedJob(claimant.Submitter, claimant.Number))}
	if len(claimed) > 1 {
		r.Message = fmt.Sprintf("%d devices are kept for other jobs, such as %s for %s", len(claimed), first.ID, v.ownedJob(claimant.Submitter, claimant.Number))
	}
	r.Devices, r.More = v.waitDevices(claimed, nowMS)
	return append(reasons, r)
}

// wouldPreempt explains that a hypothetical job would start after preempting the victims.
func wouldPreempt(victims []*model.Job) WaitReason {
	return WaitReason{Code: WaitClaim, Message: "it would start after preempting these jobs: " + jobList(victims)}
}

// ReturnedSince yields the jobs with an earlier attempt that ended at or after cluster time fromMS,
// most recent first.
func (v *View) ReturnedSince(fromMS int64) iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		v.returned.tree.Reverse(func(o scheduler.Order) bool { return o.At >= fromMS && yield(v.jobs.get(o.Number)) })
	}
}
