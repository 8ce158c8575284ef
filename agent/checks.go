package agent

import (
	"context"

	"rcd/model"
)

// check inspects the devices of a job whose processes have ended. The job gets its outcome, and its
// devices their next job, only after all checks have returned.
type check struct {
	name string // for the log
	// lease: run once per lease, after its last job; otherwise after each job.
	lease bool
	// applies reports whether there is anything to inspect; nil: always.
	applies func() bool
	// inspect returns what was found. If the agent stops, ctx ends and the result is ignored: the
	// next agent checks again.
	inspect func(ctx context.Context, j *job, o model.Outcome) finding
}

// finding is the result of a check.
type finding struct {
	faults []model.Fault // remove devices of the lease from the pool
	note   string        // added to the reason of the job
	origin model.Origin  // the side that caused a failed job to fail; 0: unknown
	// stopped: origin also replaces that of a job which the host has killed, because this is why.
	stopped bool
}

// checkDevices runs the checks after a job and adds what they find to its outcome. checked: at
// least one check applies, so the outcome must be on disk before it is reported: after the report
// the device may run another job and must not be checked again. This also holds if the checks are
// left to another job of the same lease. The error is errStopping.
func (a *agent) checkDevices(j *job, o *model.Outcome) (checked bool, err error) {
	// Call noteEnding first: once the devices are released, another job of the lease may verify
	// them.
	a.noteEnding(j, *o)
	last := a.releaseDevices(j)
	if j.inSlot() {
		return false, nil
	}
	for _, c := range a.checks {
		if c.applies != nil && !c.applies() {
			continue
		}
		checked = true
		if c.lease && !last {
			continue
		}
		f := c.inspect(a.ctx, j, *o)
		if a.ctx.Err() != nil {
			return false, errStopping
		}
		if len(f.faults) > 0 {
			a.log.Error("a device failed a check after a job", "check", c.name, "job", j.job, "devices", j.devices, "fault", model.Details(f.faults))
		}
		addFaults(o, f.faults...)
		o.Reason = cut(joined(o.Reason, f.note))
		if f.origin != 0 && (failed(*o) || f.stopped && o.Origin == model.OriginHost) {
			o.Origin = f.origin
		}
	}
	if last {
		a.health.LeaseOver(a.leased(j))
	}
	a.at(atChecked)
	return checked, nil
}
