package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// This file explains the waits that follow from hard limits, groups, full GPUs and display cards.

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
	if lent && j.Serves == nil && couldBePreemptible(&j.JobSpec) {
		text += "; a job with --preemptible can run there as a guest"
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

// nextInLineBefore returns the job of the same owner for which a job must leave room, or the zero value.
func (v *View) nextInLineBefore(j *model.Job) scheduler.NextInLine {
	next := v.inLine[j.Submitter]
	if j.Serves != nil || j.FirstRank() == v.meta.Promised || !next.Place.Less(scheduler.Order{At: j.QueueAtMS, Number: j.FirstRank()}) {
		return scheduler.NextInLine{}
	}
	return next
}

// competesOn reports whether the queued jobs of a party may get the hosts of a group, which can be nil, before a job.
// It takes a name for a member, and a user with a job in line for one at the limit.
func (v *View) competesOn(g *model.Group, party string, j *model.Job) bool {
	user, _ := scheduler.UserOf(party)
	if g != nil {
		if g.Has(user) {
			return true
		}
		return scheduler.IsBackground(party) && !g.NoGuests
	}
	_, atLimit := v.inLine[party]
	return !atLimit || user == j.Submitter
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
	service := scheduler.ChargeOf(j).Service
	promised := v.promisedTo(j, held)
	room := max(most-held.Devices()-promised, 0) + held.Replaced(service)
	hosts, perHost := int(max(j.Hosts, 1)), max(j.PerHost(), len(j.PinnedDevices()))
	size, inLine := int64(hosts*perHost), v.nextInLineBefore(j)
	own := scheduler.OwnHostsNeeded(hosts, perHost, room-inLine.Devices)
	if own == 0 {
		return
	}
	text := fmt.Sprintf("%s holds %s and the hard limit is %d", shown(j.Submitter), textfmt.Count(int(held.Devices()+promised), "common device"), most)
	if size > 1 {
		text = fmt.Sprintf("it needs %d devices, %s", size, text)
	}
	switch services := held.InServices() - held.OfService(service); {
	case size > most:
		text = fmt.Sprintf("it needs %s, which is more than %s's hard limit (%d); request fewer, or ask an administrator",
			textfmt.Count(int(size), "device"), shown(j.Submitter), most)
	case size <= room:
		text += fmt.Sprintf("; %s from the same user is already waiting for the remaining allowance", model.JobID(inLine.Job))
	case promised > 0:
		text += fmt.Sprintf("; that includes %d that are reserved for %s", promised, model.JobID(v.reservation.Job))
	case size > most-services:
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

// withoutReserved returns the devices that are not reserved for another job than j, and the ID of
// the first other one, or "".
func (v *View) withoutReserved(devices []candidate, j *model.Job) (rest []candidate, first string) {
	for _, c := range devices {
		r := v.reservationOf(c.device.ID)
		switch {
		case r == nil, r.Tentative, r.Job == j.Number, !slices.Contains(r.Devices, c.device.ID):
			rest = append(rest, c)
		case j.Preemptible && !r.Promise: // the reservation does not hold for it
			rest = append(rest, c)
		case v.usesReserved(j) && v.leavesInTime(r) && c.device.Free():
			rest = append(rest, c)
		case first == "":
			first = c.device.ID
		}
	}
	return rest, first
}

// decisive returns the queued jobs that can keep a job from free devices.
func (v *View) decisive(j *model.Job) (jobs []uint64) {
	if v.reservation != nil {
		jobs = append(jobs, v.reservation.Job)
	}
	for _, r := range v.further {
		jobs = append(jobs, r.Job)
	}
	if next, ok := v.inLine[j.Submitter]; ok && !slices.Contains(jobs, next.Job) {
		jobs = append(jobs, next.Job)
	}
	return jobs
}

// displayReason returns the reason of a job that does not get these display cards, although they match.
func displayReason(cards []*model.Device) WaitReason {
	r := WaitReason{Code: WaitDisplay, Message: "it cannot use " + displayText(cards[0])}
	if len(cards) > 1 {
		r.Message = fmt.Sprintf("it cannot use %d display cards, such as %s, which are only for jobs that name them or select their model", len(cards), cards[0].ID)
	}
	return r
}
