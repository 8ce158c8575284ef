package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// This file explains the waits that follow from hard limits, groups and full GPUs.

// IsFull reports whether jobs that do not name a device wait instead of getting it, because of processes outside rc.
func (v *View) IsFull(d *model.Device) bool { return v.settings.SkipFullGPUs && d.Full() }

// fullReason returns the reason of a job for which matching devices are full.
func (v *View) fullReason(full []candidate, nowMS int64) WaitReason {
	r := WaitReason{Code: WaitDeviceFull}
	r.Devices, r.More = v.waitDevices(full, nowMS)
	d := full[0].device
	process, _ := d.Label(model.FullLabel)
	r.Message = fmt.Sprintf("%s is full: %s uses it outside rc; end that process, or name the GPU with -d %s", d.ID, shown(process), d.ID)
	if len(full) > 1 {
		r.Message = fmt.Sprintf("%d matching GPUs are full; %s", len(full), r.Message)
	}
	return r
}

// groupReason returns the reason of a job that cannot use matching hosts of groups.
func groupReason(j *model.Job, foreign []hostCause, lent bool) WaitReason {
	text := showCauses("it cannot use "+textfmt.Count(len(foreign), "host")+" of other groups", foreign)
	if lent && j.Serves == nil && j.KeepS == 0 && couldBePreemptible(&j.JobSpec) {
		text += "; a job with --preemptible can be a guest"
	}
	return WaitReason{Code: WaitGroup, Message: text + "; see: rc group"}
}

// promisedTo returns how many common devices the promise adds to those of a user, unless it is that of a job.
func (v *View) promisedTo(j *model.Job, held *scheduler.Tally) (devices int64) {
	r := v.reservation
	if r == nil || !r.Promise || r.Job == j.FirstRank() {
		return 0
	}
	promised, with := v.jobs.get(r.Job), held.Clone()
	for _, id := range r.Devices {
		if c := v.chargeFor(promised, v.devices.get(id)); c.User == j.Submitter {
			with.Add(c, 1)
		}
	}
	return with.Devices() - held.Devices()
}

// applyLimit sets the reason of a job whose hard limit keeps it from common devices, and removes these if it can
// get none. It must agree with package scheduler.
func (v *View) applyLimit(s *survey) {
	j := s.job
	most, limited := v.limitOf(j)
	isCommon := func(c candidate) bool { return v.accessOf(j, c.device.Host) == model.AccessCommon }
	if !limited || !slices.ContainsFunc(s.usable(), isCommon) {
		return
	}
	held := cmp.Or(v.talliesOf(func(user string) bool { return user == j.Submitter })[j.Submitter], new(scheduler.Tally))
	promised, replaced := v.promisedTo(j, held), held.OfService(scheduler.ChargeOf(j).Service)
	hosts, perHost := int(max(j.Hosts, 1)), max(j.PerHost(), len(j.PinnedDevices()))
	own := scheduler.OwnHostsNeeded(hosts, perHost, max(most-held.Devices()-promised, 0)+replaced)
	text := fmt.Sprintf("%s holds %s and the hard limit is %d", shown(j.Submitter), textfmt.Count(int(held.Devices()+promised), "common device"), most)

	if own > 0 && held.Devices()+promised < most {
		text = fmt.Sprintf("it needs %d devices, %s", hosts*perHost, text)
	}
	first, exists := v.firstAtLimit[j.Submitter]
	switch services := held.InServices() - replaced; {
	case own == 0 && (!exists || !first.Less(scheduler.OrderOf(j)) || j.Serves != nil || j.FirstRank() == v.meta.Promised):
		return
	case own == 0:
		own, text = hosts, fmt.Sprintf("it is behind %s of the same user, which waits for the hard limit: %s", model.JobID(first.Number), text)
	case promised > 0:
		text += fmt.Sprintf("; that includes %d that are reserved for %s", promised, model.JobID(v.reservation.Job))
	case services > 0 && int64(hosts*perHost) > most-services:
		text += fmt.Sprintf("; services have %d of them, and do not yield to this job", services)
	}
	if own == hosts {
		s.free, s.busy, s.out = slices.DeleteFunc(s.free, isCommon), slices.DeleteFunc(s.busy, isCommon), slices.DeleteFunc(s.out, isCommon)
		s.full = slices.DeleteFunc(s.full, isCommon)
		if len(s.usable()) > 0 {
			text += "; it can still use the hosts of its owner's groups"
		}
	}
	if couldBePreemptible(&j.JobSpec) {
		text += "; jobs with --preemptible are exempt"
	}
	s.limit = []WaitReason{{Code: WaitLimit, Message: text}}
}

// reservationOf returns the reservation that has a device, or else the first one.
func (v *View) reservationOf(device string) *scheduler.Reservation {
	for i := range v.further {
		if slices.Contains(v.further[i].Devices, device) {
			return &v.further[i]
		}
	}
	return v.reservation
}

// decisive returns the queued jobs that can keep a job from free devices.
func (v *View) decisive(j *model.Job) (jobs []uint64) {
	if v.reservation != nil {
		jobs = append(jobs, v.reservation.Job)
	}
	for _, r := range v.further {
		jobs = append(jobs, r.Job)
	}
	if first, ok := v.firstAtLimit[j.Submitter]; ok && !slices.Contains(jobs, first.Number) {
		jobs = append(jobs, first.Number)
	}
	return jobs
}
