package fsm

import (
	"cmp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// A job inside a hold shares the lease of the hold, and with it the devices, the host and the
// fencing token. It is never queued. The lease ends with its last job, so that the device stays
// occupied after the end of the hold until the jobs inside have ended. A hold that has ended
// accepts no new jobs.
//
// The same applies to jobs inside a running job, with which its owner can inspect it. In this file,
// "hold" includes such a job.

// Limits of the active jobs inside one hold. maxInsideBytes is enough for maxInside environments of
// the default maximum size.
const (
	maxInside      = 64
	maxInsideBytes = 4 << 20
)

// checkInside rejects a job for a hold that belongs to another user, is queued or ending, or has a
// lower limit.
func (t *txn) checkInside(s *model.JobSpec, identity string) outcome {
	h := t.jobs.get(s.Hold)
	switch {
	case h == nil:
		return t.notFound("hold", model.JobID(s.Hold), steps.ShowQueue)
	case h.Kind != model.KindHold && s.Of == 0:
		return reject(command.BadRequest, "%s is a job, not a hold; to run inside it, name it as a job", h.ID())
	case h.Hold != 0:
		return reject(command.BadRequest, "job %s runs inside %s itself; use that", h.ID(), model.JobID(h.Hold))
	case h.Kind == model.KindCopy:
		return reject(command.BadRequest, "%s copies files, and no job can run inside it; use a hold or a job", h.ID())
	case !h.OwnedBy(identity, s.Submitter):
		next := "; create your own hold"
		if advice := OwnerAdvice(h, identity, s.Submitter); advice != "" {
			next = advice + ", else create your own hold"
		}
		return reject(command.NotJobOwner, "%s %s belongs to %s, and only its owner can run jobs inside it%s", h.Kind, h.ID(), h.Submitter, next).
			with(steps.ShowSelf, steps.ListOwnJobs)
	case h.State.Terminal():
		return reject(command.HoldEnded, "%s %s has ended (%s); create a new one", h.Kind, h.ID(), h.State).with(steps.ShowQueue)
	case h.KillRequested:
		return reject(command.HoldEnded, "%s %s is ending (%s); create a new one", h.Kind, h.ID(), h.KillBy).with(steps.ShowQueue)
	case h.State == model.JobQueued:
		return reject(command.HoldWaiting, "%s %s is still queued; wait until it has a device", h.Kind, h.ID()).
			with(suggest.RC("Show why it is waiting", "why", h.ID()))
	}
	for _, id := range s.PinnedDevices() {
		if !slices.Contains(h.Devices, id) {
			return reject(command.BadRequest, "%q is not a device of %s %s, which has %s; name one of these", short(id), h.Kind, h.ID(), h.Device())
		}
	}
	if a := checkImageInside(s, h); a.Code != command.OK {
		return a
	}
	if a := t.checkRequirementsInside(s, h); a.Code != command.OK {
		return a
	}
	if a := checkVolumeHost(h.Host, s); a.Code != command.OK {
		return a
	}
	if a := t.checkProtocol(h.Devices, s); a.Code != command.OK {
		return a
	}
	return t.checkRuntime(devicesInside(s, h), s.MaxRuntimeS)
}

// devicesInside returns the devices of a job inside a hold, sorted: those that it names, or all of the
// hold.
func devicesInside(s *model.JobSpec, hold *model.Job) []string {
	if s.Pinned == "" {
		return hold.Devices
	}
	devices := s.PinnedDevices()
	slices.Sort(devices)
	return slices.Compact(devices)
}

// checkRoomInside rejects jobs that would exceed the limits of their holds.
func (t *txn) checkRoomInside(rows []model.Job) outcome {
	type load struct{ jobs, bytes int64 }
	loads := map[uint64]load{} // by hold; never iterated
	for i := range rows {
		hold := rows[i].Hold
		if hold == 0 {
			continue
		}
		l, known := loads[hold]
		if !known {
			for _, j := range t.LiveInside(hold) {
				l = load{l.jobs + 1, l.bytes + jobBytes(j)}
			}
		}
		l = load{l.jobs + 1, l.bytes + jobBytes(&rows[i])}
		loads[hold] = l
		switch {
		case l.jobs > maxInside:
			return reject(command.HoldFull, "%[2]s already has %[1]d jobs inside, which is the limit; try again when some have ended", maxInside, model.JobID(hold)).
				with(steps.ShowQueue)
		case l.bytes > maxInsideBytes:
			return reject(command.HoldFull, "the jobs inside %s can have at most %d bytes in total; try again when some have ended, or shorten environments and commands", model.JobID(hold), maxInsideBytes).
				with(steps.ShowQueue)
		}
	}
	return outcome{}
}

// placeInside places a checked job under the lease of its hold.
func (t *txn) placeInside(row model.Job) {
	hold := t.mustJob(row.Hold)
	l := *t.mustLease(hold.Lease)
	l.Jobs = append(slices.Clone(l.Jobs), row.Number) // the highest number, so the slice stays sorted
	t.leases.put(l)
	l.Devices = devicesInside(&row.JobSpec, hold)
	row.Pinned = strings.Join(l.Devices, ",")
	inheritImage(&row, hold)
	row.VRAMBytes = cmp.Or(row.VRAMBytes, hold.VRAMBytes) // so that it gets RC_GPU_FRACTION on a whole GPU
	setCeiling(t.View, &row, l.Devices)
	t.assign(row, &l)
}

// killInside kills the jobs inside a hold that has ended or is being killed. Of another job of the
// lease, it kills the commands that this has started.
func (t *txn) killInside(l *model.Lease, hold uint64) {
	for _, number := range l.Jobs {
		if j := t.mustJob(number); j.Hold == hold && !j.KillRequested {
			t.flagKill(j, model.EndOfHold(hold, l.Kind).Reason, model.KillWithHold)
		} else if j.StartedBy == hold && !j.KillRequested {
			t.flagKill(j, model.EndOfHold(hold, model.KindJob).Reason, model.KillWithHold)
		}
	}
}

// endWithoutHost ends a job that is being killed while its host is out of contact, and first the
// jobs inside it. The devices stay in quarantine, because processes may still run there.
func (t *txn) endWithoutHost(j *model.Job, reason, how string) {
	after := quarantine(model.ReasonWorkerLost, "no contact with its host when job "+j.ID()+" was "+how)
	for _, number := range slices.Backward(t.mustLease(j.Lease).Jobs) {
		each := t.mustJob(number)
		e := ending{end: each.KillCause.End(), reason: reason, origin: model.OriginUser}
		if number != j.Number {
			if each.Hold != j.Number {
				continue
			}
			e.reason = each.KillBy
		}
		t.endJob(each, e)
		t.leaveLease(t.mustLease(j.Lease), number, after)
	}
}

// noneOrdered reports whether no order for a job of the lease was written to a session. The caller
// has checked the first job.
func noneOrdered(l *model.Lease, unordered []uint64) bool {
	return !slices.ContainsFunc(l.Jobs[1:], func(job uint64) bool { return !slices.Contains(unordered, job) })
}

// endInside ends the jobs inside a hold that returns to the queue. None of them has started.
func (t *txn) endInside(hold *model.Job) {
	for _, number := range slices.Backward(t.mustLease(hold.Lease).Jobs) {
		if number == hold.Number {
			continue
		}
		t.endJob(t.mustJob(number), ending{end: model.EndWithHold, reason: hold.Kind.String() + " " + hold.ID() + " went back to the queue", origin: model.OriginHost})
		t.leaveLease(t.mustLease(hold.Lease), number, updateState)
	}
}

// LiveInside returns the active jobs inside a hold, by number. The caller owns the slice.
func (v *View) LiveInside(hold uint64) []*model.Job {
	var rows []*model.Job
	h := v.jobs.get(hold)
	if h == nil {
		return nil
	}
	if l := v.leases.get(h.Lease); l != nil { // the lease can outlive the hold
		for _, number := range l.Jobs {
			if j := v.jobs.get(number); j.Hold == hold {
				rows = append(rows, j)
			}
		}
	}
	return rows
}
