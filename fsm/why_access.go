package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// This file explains the waits that follow from hard limits, groups, and full, short or display GPUs.

// IsFull reports whether processes outside rc use so much of d's memory that only jobs requesting d
// by name may use it.
func (v *View) IsFull(d *model.Device) bool { return v.settings.SkipFullGPUs && d.Full() }

// fullReason explains that matching GPUs are full. full must not be empty.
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

// groupReason explains that matching hosts belong to other groups. lent says whether to consider
// suggesting --preemptible to run there as a guest.
func groupReason(j *model.Job, foreign []hostCause, lent bool) WaitReason {
	text := showCauses("it cannot use "+textfmt.Count(len(foreign), "host")+" owned by other groups", foreign)
	if lent && j.Serves == nil && couldBePreemptible(&j.JobSpec) {
		text += "; a job with --preemptible can run there as a guest"
	}
	return WaitReason{Code: WaitGroup, Message: text + "; see: rc group"}
}

// promisedTo returns how many devices the promise adds to the hard limit count of j's user. It
// returns 0 if j is the promised job.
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

// nextInLineBefore returns the user's next-in-line job if j must leave hard limit allowance for it,
// or the zero value.
func (v *View) nextInLineBefore(j *model.Job) scheduler.NextInLine {
	next := v.inLine[j.Submitter]
	if j.Serves != nil || j.FirstRank() == v.meta.Promised || !next.Place.Less(scheduler.Order{At: j.QueueAtMS, Number: j.FirstRank()}) {
		return scheduler.NextInLine{}
	}
	return next
}

// competesOn estimates whether party's queued jobs compete with j for g's hosts, or for unowned
// hosts if g is nil. It judges membership by user name alone, and assumes that a user with a
// next-in-line job is at the hard limit.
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

// applyLimit adds a wait reason to the survey if the hard limit restricts its job. If the job can
// use no unowned host, it also removes those hosts' devices from the survey. The calculation must
// agree with package scheduler.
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
	// The whole job fits within the remaining allowance.
	if own == 0 {
		return
	}
	text := fmt.Sprintf("%s is using %s on common hosts, and the hard limit is %d", shown(j.Submitter), textfmt.Count(int(held.Devices()+promised), "device"), most)
	if size > 1 {
		text = fmt.Sprintf("it needs %d devices, %s", size, text)
	}
	switch services := held.InServices() - held.OfService(service); {
	case size > most:
		text = fmt.Sprintf("it needs %s, which is more than %s's hard limit (%d); request fewer, or ask an administrator to raise the limit",
			textfmt.Count(int(size), "device"), shown(j.Submitter), most)
	case size <= room:
		text += fmt.Sprintf("; %s from the same user is already waiting for the remaining allowance", model.JobID(inLine.Job))
	case promised > 0:
		text += fmt.Sprintf("; that includes %d that are reserved for %s", promised, model.JobID(v.reservation.Job))
	case size > most-services:
		text += fmt.Sprintf("; services use %d of them, and do not yield to this job", services)
	}
	if own == hosts {
		s.free, s.busy, s.out = slices.DeleteFunc(s.free, isCommon), slices.DeleteFunc(s.busy, isCommon), slices.DeleteFunc(s.out, isCommon)
		s.full = slices.DeleteFunc(s.full, isCommon)
		if len(s.usable()) > 0 {
			text += "; it can still use hosts that belong to its owner's groups"
		}
	}
	if couldBePreemptible(&j.JobSpec) {
		text += "; jobs with --preemptible do not count toward the limit"
	}
	s.limit = []WaitReason{{Code: WaitLimit, Message: text}}
}

// reservationOf returns the additional reservation that includes a device, or otherwise the main
// reservation, which may be nil.
func (v *View) reservationOf(device string) *scheduler.Reservation {
	for i := range v.further {
		if slices.Contains(v.further[i].Devices, device) {
			return &v.further[i]
		}
	}
	return v.reservation
}

// withoutReserved filters out the devices that another job's reservation prevents j from using. It
// also returns the first removed device's ID, or "".
func (v *View) withoutReserved(devices []candidate, j *model.Job) (rest []candidate, first string) {
	for _, c := range devices {
		r := v.reservationOf(c.device.ID)
		switch {
		case r == nil, r.Tentative, r.Job == j.Number, !slices.Contains(r.Devices, c.device.ID):
			rest = append(rest, c)
		case j.Preemptible && !r.Promise: // only a promise blocks preemptible jobs
			rest = append(rest, c)
		case v.usesReserved(j) && v.leavesInTime(r) && c.device.Free():
			rest = append(rest, c)
		case first == "":
			first = c.device.ID
		}
	}
	return rest, first
}

// decisive returns the queued jobs that can keep j off free devices: the reserving jobs and its
// user's next-in-line job.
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

// shortReasons explains that the job skips short GPUs, if any of them is in service. It names the
// free ones if there are any, because the user expects the job to start on those.
func (s *survey) shortReasons() []WaitReason {
	gpus := slices.DeleteFunc(slices.Clone(s.short), func(d *model.Device) bool { return !d.InPool() })
	if slices.ContainsFunc(gpus, (*model.Device).Free) {
		gpus = slices.DeleteFunc(gpus, func(d *model.Device) bool { return !d.Free() })
	}
	if len(gpus) == 0 {
		return nil
	}
	return []WaitReason{{Code: WaitShortJobsOnly, Message: shortText(gpus)}}
}

// displayReason explains that a job skips these matching GPUs because they are display GPUs.
func displayReason(cards []*model.Device) WaitReason {
	r := WaitReason{Code: WaitDisplay, Message: "it cannot use " + displayText(cards[0])}
	if len(cards) > 1 {
		r.Message = fmt.Sprintf("it cannot use %d display cards, such as %s, which are only for jobs that name them or select their model", len(cards), cards[0].ID)
	}
	return r
}
