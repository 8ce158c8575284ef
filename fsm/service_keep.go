package fsm

import (
	"cmp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/model"
	"rcd/scheduler"
)

// From feature level 5, a service's next job takes over its predecessor's devices, using the claims
// in job_keep.go. Between jobs, a hold can keep the devices, as with --keep.

// correctionMS is how long devices are kept for the owner to fix a specification that replaced a
// working one. It counts from the first failed start, because loading a model can take longer.
const correctionMS = 5 * minuteMS

// inheritance describes the devices that a job or hold passes to a service's next job. The zero
// value passes none.
type inheritance struct {
	from    uint64
	devices []string
	endByMS int64 // see model.Job.EndByMS
	// matched is the specification for which the devices were chosen.
	matched *model.JobSpec
}

// inheritanceOf returns the devices that a service job can pass on. Call it while the job still has
// its lease or claim.
func (t *txn) inheritanceOf(j *model.Job) inheritance {
	switch {
	case t.meta.Feature < command.LevelServed || j.Serves == nil || t.isStoppable(j) || defect.Restart:
		return inheritance{}
	case j.HasKeptClaim():
		return inheritance{j.Takeover.Hold, j.Claim, j.EndByMS, &j.JobSpec}
	case j.State.Active():
		return inheritance{j.Number, j.Devices, t.limitEndMS(j), &j.JobSpec}
	}
	return inheritance{}
}

// inheritanceOfService returns the devices that a service's hold or current job can pass on.
func (t *txn) inheritanceOfService(s *model.Service) inheritance {
	if hold := t.HoldOf(s); hold != nil {
		return inheritance{hold.Number, hold.PinnedDevices(), hold.EndByMS, &s.Spec}
	}
	if s.State.HasJob() {
		return t.inheritanceOf(t.mustJob(s.Job))
	}
	return inheritance{}
}

// inheritanceOfEnded returns the devices that j passes on, provided that the current command is its
// exit report.
func (t *txn) inheritanceOfEnded(j *model.Job) inheritance {
	if t.finished.from != j.Number {
		return inheritance{}
	}
	return t.finished
}

// inheritedDevices returns the devices that a new job takes over, or nil if it must queue.
func (t *txn) inheritedDevices(j model.Job, in inheritance) []string {
	if in.from == 0 || j.Preemptible || j.Gates != 0 {
		return nil
	}
	j.EndByMS = in.endByMS
	if j.EndByMS != 0 && longestLimitS(&j, t.UptimeMS()) < minKeepS {
		return nil
	}
	devices := slices.DeleteFunc(slices.Clone(in.devices), func(id string) bool { return !t.mayKeep(&j, id) })
	switch {
	case len(devices) < j.PerHost() || t.whyNoTakeover(&j, t.jobs.get(in.from), devices[:j.PerHost()]) != "":
		return nil
	case j.Pinned != "":
		return devices
	case j.Selector == in.matched.Selector: // labels such as vram_free still reflect the last job
		return devices[:j.PerHost()]
	}
	return t.sched.Among(&j, devices)
}

// mayKeep reports whether j could use a device once it is free, ignoring load-dependent labels.
func (t *txn) mayKeep(j *model.Job, id string) bool {
	if t.whyUnavailable([]string{id}, 0) != "" {
		return false
	}
	d := t.mustDevice(id)
	// Give up a suspect device even if the user is exempt from its pause. The job then queues, and
	// the scheduler chooses that device last.
	if j.Pinned == "" && (d.PausedFor(j.Submitter) || slices.Contains(d.SparedUsers, j.Submitter)) {
		return false
	}
	if t.pauses(d, j) || t.skippedAsShort(j)(d) {
		return false
	}
	return t.suitable(j)(d) && scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j)) && d.Lacks()&j.Needs() == 0
}

// canInherit reports whether the next job of a service would get devices without queueing.
func (t *txn) canInherit(s *model.Service, in inheritance) bool {
	return t.inheritedDevices(t.newJob(&s.Spec, s.Identity), in) != nil
}

// putServiceJob stores the new job of a service, with a claim if it inherits devices.
func (t *txn) putServiceJob(j model.Job, in inheritance) {
	devices := t.inheritedDevices(j, in)
	if devices == nil {
		t.putJob(j)
		return
	}
	j.Takeover, j.EndByMS = &model.Takeover{Hold: in.from}, in.endByMS
	t.claim(t.putJob(j), devices)
}

// allowCorrection lets a new specification keep its devices across failed starts if the old one was
// ready. Further changes before it becomes ready inherit the existing deadline.
func (v *View) allowCorrection(s, old *model.Service) {
	switch {
	case v.meta.Feature < command.LevelServed:
	case old.State == model.ServiceReady:
		s.Correctable = true
	case !old.WasReady:
		s.Correctable, s.CorrectByMS = old.Correctable, old.CorrectByMS
	}
}

// holdForCorrection creates a hold that keeps a Correctable service's devices after a failed start.
// The caller stores the service.
func (t *txn) holdForCorrection(s *model.Service, j *model.Job) {
	if !s.Correctable {
		return
	}
	s.CorrectByMS = cmp.Or(s.CorrectByMS, t.UptimeMS()+correctionMS)
	in := t.inheritanceOfEnded(j)
	hold := t.newJob(&model.JobSpec{
		Kind: model.KindHold, Pinned: strings.Join(in.devices, ","), Submitter: j.Submitter, NoGPU: j.NoGPU,
		Note: "kept for service " + s.Name, MaxRuntimeS: max((s.CorrectByMS-t.UptimeMS())/secondMS, 1),
	}, j.Identity)
	hold.HeldAfter, hold.EndByMS = j.Number, in.endByMS
	if hold.EndByMS != 0 {
		hold.MaxRuntimeS = min(hold.MaxRuntimeS, longestLimitS(&hold, t.UptimeMS()))
	}
	if hold.MaxRuntimeS >= minKeepS && t.canInherit(s, in) {
		t.putKeptHold(*j, hold)
	}
}

// HoldOf returns the hold that keeps the devices of a service after a failed start, or nil.
func (v *View) HoldOf(s *model.Service) *model.Job {
	if j := v.jobs.get(s.Job); j != nil {
		return v.KeptHold(j)
	}
	return nil
}

// keptService returns the name of the service whose devices a hold keeps, or "".
func (v *View) keptService(hold *model.Job) string {
	if failed := v.jobs.get(hold.HeldAfter); failed != nil && failed.Serves != nil {
		return failed.Serves.Service
	}
	return ""
}

// isPermanent reports whether j is a service job that occupies its devices indefinitely. It
// determines model.Device.Permanent.
func (v *View) isPermanent(j *model.Job) bool {
	if v.meta.Feature < command.LevelServed || j.Serves == nil || j.KillRequested {
		return false
	}
	return j.MaxRuntimeS == 0 && j.EndByMS == 0 && j.Serves.YieldAfterMS == 0 && !v.isStoppable(j)
}

// updatePermanent updates model.Device.Permanent after a job changes. On a claimed device, the
// claiming job takes precedence over the leaseholder.
func (t *txn) updatePermanent(j *model.Job) {
	devices := j.Devices
	if j.HasKeptClaim() {
		devices = j.Claim
	} else if !j.State.Active() {
		return
	}
	for _, id := range devices {
		d := t.devices.get(id) // a claimed one may have been retired
		if d != nil && cmp.Or(d.ClaimedBy, j.Number) == j.Number && d.Permanent != t.isPermanent(j) {
			row := *d
			row.Permanent = !d.Permanent
			t.putDevice(row)
		}
	}
}

// beginPermanent sets model.Device.Permanent for services placed at an earlier feature level.
func (t *txn) beginPermanent() {
	for _, s := range t.eachService {
		if s.State.HasJob() {
			t.updatePermanent(t.mustJob(s.Job))
		}
	}
}

// nextUser returns the job that has claimed a device, otherwise its leaseholder, or nil.
func (v *View) nextUser(d *model.Device) *model.Job {
	if l := v.leases.get(d.Lease); d.ClaimedBy == 0 && l != nil && len(l.Jobs) > 0 {
		return v.jobs.get(l.Jobs[0])
	}
	return v.jobs.get(d.ClaimedBy)
}

// permanent verifies model.Device.Permanent.
func (c *checker) permanent() {
	for _, d := range c.v.devices.scan {
		j := c.v.nextUser(d)
		if want := j != nil && j.Preempts == nil && c.v.isPermanent(j); d.Permanent != want {
			c.found("device %s is permanent: %t, computed from the rows: %t", d.ID, d.Permanent, want)
		}
	}
}
