package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// atInside returns a log with a host and two devices.
func atInside(t *testing.T) *log {
	t.Helper()
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 3600), spec("gpu1", 0)))
	return l
}

func holdOf(device string, seconds int64) model.JobSpec {
	return model.JobSpec{Pinned: device, Kind: model.KindHold, MaxRuntimeS: seconds, Submitter: "ann"}
}

func inside(h *model.Job) model.JobSpec {
	return model.JobSpec{Hold: h.Number, Command: []string{"true"}, Submitter: "ann"}
}

// running reports the start of a job.
func (l *log) running(j *model.Job) *model.Job {
	l.tb.Helper()
	l.ok(started(j, "i1"))
	return l.wantJob(j.Number, model.JobRunning)
}

func TestAJobInsideAHoldHasItsImageByDefault(t *testing.T) {
	l := began(t)
	box := register("box", "i1", spec("gpu0", 0))
	box.Protocol = 3
	l.ok(box)
	s := holdOf("box:gpu0", 600)
	s.Image, s.Mounts = "ubuntu", []string{"/data"}
	h := l.running(l.queued(s))
	own := inside(h)
	own.Image = "alpine"
	host := inside(h)
	host.Command = model.SSHCommand
	r := l.ok(submit(inside(h), own, host))
	if j := r.Jobs[2]; j.Image != "" { // it runs on the host
		t.Errorf("%+v", j)
	}
	if j := r.Jobs[0]; j.Image != "ubuntu" || !slices.Equal(j.Mounts, s.Mounts) {
		t.Errorf("%+v", j)
	}
	if j := r.Jobs[1]; j.Image != "alpine" || len(j.Mounts) > 0 {
		t.Errorf("%+v", j)
	}
}

// TestAJobInsideAHoldSharesItsLease: it gets the same lease, device and host at once, regardless of
// the queue.
func TestAJobInsideAHoldSharesItsLease(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	waits := l.queued(pinned("box:gpu0"))
	r := l.ok(submit(inside(h), inside(h)))
	l.wantEvents(command.EventJobQueued, command.EventJobPlaced, command.EventJobQueued, command.EventJobPlaced)
	for _, j := range r.Jobs {
		if j.State != model.JobAssigned || j.Lease != h.Lease || j.Device() != "box:gpu0" || j.Host != "box" || j.Hold != h.Number || j.MaxRuntimeS != 3600 {
			t.Errorf("%+v", j)
		}
	}
	if got := l.m.View().LiveInside(h.Number); len(got) != 2 || got[0] != r.Jobs[0] {
		t.Errorf("inside are %v", got)
	}
	// The end of one job does not affect the other jobs and the hold.
	l.running(r.Jobs[0])
	l.ok(exited(r.Jobs[0], "i1", 7))
	l.wantJob(h.Number, model.JobRunning)
	l.wantJob(r.Jobs[1].Number, model.JobAssigned)
	l.wantJob(waits.Number, model.JobQueued)
	if j := l.wantJob(r.Jobs[0].Number, model.JobFailed); *j.ExitCode != 7 || l.device("box:gpu0").Lease != h.Lease {
		t.Errorf("%+v", j)
	}
}

// TestTheDeviceOfAHoldIsFreeAfterTheJobsInside: the end of a hold kills all jobs inside, and
// the last of them ends the lease.
func TestTheDeviceOfAHoldIsFreeAfterTheJobsInside(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	waits := l.queued(pinned("box:gpu0"))
	r := l.ok(submit(inside(h), inside(h)))
	l.running(r.Jobs[0])
	l.ok(exited(h, "i1", 0))
	l.wantEvents(command.EventJobEnded, command.EventKillRequested, command.EventKillRequested)
	for _, j := range r.Jobs {
		if j = l.job(j.Number); !j.KillRequested || j.KillBy != "hold j-1 ended" {
			t.Errorf("%+v", j)
		}
	}
	l.refused(command.HoldEnded, submit(inside(h)))
	l.ok(exited(r.Jobs[1], "i1", 0))
	l.wantJob(waits.Number, model.JobQueued)
	l.ok(exited(r.Jobs[0], "i1", 0))
	l.wantEvents(command.EventJobEnded, command.EventLeaseEnded, command.EventDeviceState, command.EventDeviceState, command.EventJobPlaced)
	if j := l.wantJob(waits.Number, model.JobAssigned); j.Lease == h.Lease {
		t.Errorf("%+v", j)
	}
}

// TestAHoldThatIsEndingAcceptsNoJobs: this applies as soon as the hold is being killed.
func TestAHoldThatIsEndingAcceptsNoJobs(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	j := l.queued(inside(h))
	l.ok(&command.LeaseRelease{Job: h.Number, By: "ann"})
	l.wantEvents(command.EventKillRequested, command.EventKillRequested)
	if j = l.job(j.Number); !j.KillRequested {
		t.Errorf("%+v", j)
	}
	l.refused(command.HoldEnded, submit(inside(h)))
	l.refused(command.NotExtendable, &command.LeaseExtend{Job: j.Number, By: "ann", MaxRuntimeS: 3601})
	// The end of one job does not affect the others.
	other := l.running(l.queued(holdOf("box:gpu1", 600)))
	k := l.ok(submit(inside(other), inside(other))).Jobs
	l.ok(&command.JobKill{Job: k[0].Number, By: "ann"})
	l.wantEvents(command.EventKillRequested)
	if l.job(k[1].Number).KillRequested || l.job(other.Number).KillRequested {
		t.Error("a kill inside a hold reached others")
	}
}

// TestAJobInsideAHoldGetsTheDevicesThatItNames: by default it gets all. A fault that it leaves
// concerns only its own devices.
func TestAJobInsideAHoldGetsTheDevicesThatItNames(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0,box:gpu1", 600)))
	all, one, both := inside(h), inside(h), inside(h)
	one.Pinned, both.Pinned = "box:gpu1", "box:gpu1,box:gpu0"
	in := l.ok(submit(all, one, both)).Jobs
	for i, want := range []string{"box:gpu0,box:gpu1", "box:gpu1", "box:gpu0,box:gpu1"} {
		if j := in[i]; j.Device() != want || j.Pinned != want || j.State != model.JobAssigned {
			t.Errorf("job %d: %+v, want %s", i, j, want)
		}
	}
	end := exited(l.running(in[1]), "i1", 0)
	end.Faults = []model.Fault{{Detail: "pid 77 cannot be killed"}}
	l.ok(end)
	l.wantDevice("box:gpu0", model.DeviceBusy, model.ReasonNone)
	l.wantDevice("box:gpu1", model.DeviceUnhealthy, model.ReasonFault)
}

// TestWhoMayRunInsideAHold covers the rejections.
func TestWhoMayRunInsideAHold(t *testing.T) {
	l := atInside(t)
	h := l.queued(holdOf("box:gpu0", 600))
	waiting := l.queued(holdOf("box:gpu0", 600))
	job := l.queued(pinned("box:gpu1"))
	change := func(do func(*model.JobSpec)) *command.JobEnqueue {
		s := inside(h)
		do(&s)
		return submit(s)
	}
	l.refused(command.NotFound, change(func(s *model.JobSpec) { s.Hold = 99 }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.Hold = job.Number }))
	l.refused(command.NotJobOwner, change(func(s *model.JobSpec) { s.Submitter = "bob" }))
	otherToken := encode(t, command.Request{Scope: "client:2", ID: "k-1"}, submit(inside(h)))
	if r := l.apply(otherToken)[0]; r.Code != command.NotJobOwner {
		t.Errorf("with another token: %+v", r)
	}
	l.refused(command.HoldWaiting, change(func(s *model.JobSpec) { s.Hold = waiting.Number }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.Pinned = "box:gpu1" }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.Count = 2 }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.Selector = "vram" }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.Priority = 1 }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.NoWait = true }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.Kind, s.Command, s.MaxRuntimeS = model.KindHold, nil, 60 }))
	l.refused(command.BadRequest, change(func(s *model.JobSpec) { s.SessionS = 60 }))
	l.refused(command.RuntimeAboveLimit, change(func(s *model.JobSpec) { s.MaxRuntimeS = 3601 }))
	many := make([]model.JobSpec, maxInside)
	for i := range many {
		many[i] = inside(h)
	}
	l.ok(submit(many...))
	l.refused(command.HoldFull, submit(inside(h)))
}

// TestAnEndWithoutTheHostEndsAllOfALease: this can be by force or because the host is written off.
// If only a job inside ends this way, the hold continues and the device is in quarantine.
func TestAnEndWithoutTheHostEndsAllOfALease(t *testing.T) {
	for _, force := range []bool{true, false} {
		l := atInside(t)
		l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 1}}})
		h := l.running(l.queued(holdOf("box:gpu0", 600)))
		in := l.ok(submit(inside(h), inside(h))).Jobs
		l.advanceMS(hourMS)
		l.ok(silent("box", "i1", 10*minuteMS))
		end := func(j *model.Job) {
			if force {
				l.ok(&command.LeaseRelease{Job: j.Number, By: "root", Admin: true, Detached: true, Force: true})
			} else {
				l.ok(&command.JobKill{Job: j.Number, By: "ann", Detached: true})
			}
			l.wantJob(j.Number, model.JobKilled)
		}
		end(in[0])
		l.wantJob(h.Number, model.JobRunning)
		if d := l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonWorkerLost); d.Lease != h.Lease {
			t.Errorf("%+v", d)
		}
		end(h)
		if j := l.wantJob(in[1].Number, model.JobKilled); j.EndReason != "hold j-1 ended" || !j.KillRequested {
			t.Errorf("%+v", j)
		}
		l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonWorkerLost)
		if l.m.View().Lease(h.Lease) != nil {
			t.Error("the lease still exists")
		}
	}
}

// TestSurvivorsOfAJobInsideQuarantineTheDevice: this also applies while the hold continues.
func TestSurvivorsOfAJobInsideQuarantineTheDevice(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	j := l.running(l.queued(inside(h)))
	end := exited(j, "i1", 0)
	end.Faults = []model.Fault{{Detail: "pid 77 cannot be killed"}}
	l.ok(end)
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonFault)
	l.wantJob(h.Number, model.JobRunning)
	l.ok(exited(h, "i1", 0))
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonFault)
}

// gone returns a sweep in which the host is silent and the orders for these jobs were never sent.
func gone(unordered ...uint64) *command.Sweep {
	return &command.Sweep{EpochMS: 10_000, Unordered: unordered,
		Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: 5000, DetachedMS: 5000}}}
}

// TestARequeuedHoldEndsTheJobsInside: the hold returns to the queue only if no order
// of its lease was sent. The jobs inside end.
func TestARequeuedHoldEndsTheJobsInside(t *testing.T) {
	l := atInside(t)
	h := l.queued(holdOf("box:gpu0", 600))
	in := l.ok(submit(inside(h), inside(h))).Jobs
	l.advanceMS(10_000)
	l.ok(gone(h.Number, in[0].Number))
	l.wantJob(h.Number, model.JobAssigned) // one order may have been sent
	l.ok(gone(in[0].Number, in[1].Number))
	l.wantJob(in[0].Number, model.JobAssigned)
	l.ok(gone(h.Number, in[0].Number, in[1].Number))
	l.wantJob(h.Number, model.JobQueued)
	for _, j := range in {
		if j = l.wantJob(j.Number, model.JobKilled); j.EndReason != "hold j-1 went back to the queue" {
			t.Errorf("%+v", j)
		}
	}
	if l.device("box:gpu0").Lease != 0 {
		t.Error("the lease still exists")
	}
	// It gets a device again, and accepts jobs again.
	l.ok(&command.Sweep{Contacts: []command.AgentContact{{Host: "box", Instance: "i1"}}})
	if j := l.queued(inside(l.wantJob(h.Number, model.JobAssigned))); j.Lease != l.job(h.Number).Lease || j.Lease == in[0].Lease {
		t.Errorf("%+v", j)
	}
}

// TestARegistrationEndsMissingJobsInsideAHold: a job that was reported as running and is now
// missing is lost, and its device is in quarantine. A job that never started is ordered again. If
// the hold is lost, so are the jobs inside.
func TestARegistrationEndsMissingJobsInsideAHold(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	in := l.ok(submit(inside(h), inside(h), inside(h))).Jobs
	l.running(in[0])
	l.running(in[1])
	again := register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0))
	again.Devices[0].Begun = h.Lease
	again.Jobs = []model.JobRef{ref(h), ref(in[0])}
	again.Proof = model.Proof{SurvivorsChecked: true}
	l.ok(again)
	l.wantJob(h.Number, model.JobRunning)
	l.wantJob(in[0].Number, model.JobRunning)
	l.wantJob(in[1].Number, model.JobLost)
	l.wantJob(in[2].Number, model.JobAssigned)
	if d := l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonRegistration); d.Lease != h.Lease {
		t.Errorf("%+v", d)
	}
	third := register("box", "i3", spec("gpu0", 3600), spec("gpu1", 0))
	third.Devices[0].Begun = h.Lease
	third.Jobs = []model.JobRef{ref(in[0])}
	third.Proof = model.Proof{SurvivorsChecked: true}
	l.ok(third)
	l.wantJob(h.Number, model.JobLost)
	for _, j := range []*model.Job{in[0], in[2]} {
		if j = l.job(j.Number); j.State.Terminal() || !j.KillRequested {
			t.Errorf("%+v", j)
		}
	}
	// When the agent reports no more jobs and the last one has ended, a proof is enough.
	code := int32(1)
	for _, j := range []*model.Job{in[0], in[2]} {
		l.ok(&command.JobFinish{Host: "box", Instance: "i3", Outcome: model.Outcome{JobRef: ref(j), End: model.EndKilled, ExitCode: &code, OutputKnown: true}})
	}
	l.ok(&command.Recover{Host: "box", Instance: "i3", Proof: model.Proof{SurvivorsChecked: true}})
	l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
}

// TestASilentHostLosesAllOfALease: the lease ends once, and lost jobs are not killed as well.
func TestASilentHostLosesAllOfALease(t *testing.T) {
	l := atInside(t)
	l.ok(configured("retain_disconnected_jobs", 0))
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	in := l.queued(inside(h))
	l.advanceMS(hourMS)
	l.ok(&command.Sweep{EpochMS: hourMS, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: hourMS, DetachedMS: hourMS}}})
	l.wantJob(h.Number, model.JobLost)
	l.wantJob(in.Number, model.JobLost)
	leases := 0
	for _, e := range l.events {
		switch e.Kind {
		case command.EventKillRequested:
			t.Errorf("%+v", e)
		case command.EventLeaseEnded:
			leases++
		}
	}
	if leases != 1 {
		t.Errorf("the lease ended %d times", leases)
	}
}

// TestTheLimitOfAHoldBoundsItsDevice: the limits of the jobs inside do not matter.
func TestTheLimitOfAHoldBoundsItsDevice(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu1", 600)))
	waits := l.queued(pinned("box:gpu1"))
	want := h.StartedAtMS + 600*secondMS + allowanceMS + scheduler.EndAllowanceMS
	wantStart(t, l.waiting(waits.Number).start, want)
	in := l.running(l.queued(inside(h))) // it has no limit
	wantStart(t, l.waiting(waits.Number).start, want)
	l.ok(exited(h, "i1", 0))
	l.advanceMS(want + 1 - l.m.View().NowMS())
	l.ok(&command.Sweep{})
	if w := l.waiting(waits.Number); w.start.AtMS != 0 || !w.reasons[0].Devices[0].Past || w.reasons[0].Devices[0].Job != in.Number {
		t.Errorf("%+v", w)
	}
}

// TestTheJobsOfAHoldAreListed: newest first, including ended jobs.
func TestTheJobsOfAHoldAreListed(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	in := l.ok(submit(inside(h), pinned("box:gpu1"), inside(h))).Jobs
	l.ok(exited(in[0], "i1", 0))
	got := l.m.View().Jobs(JobFilter{Limit: 9, Hold: h.Number})
	if len(got) != 2 || got[0].Number != in[2].Number || got[1].Number != in[0].Number {
		t.Errorf("%v", got)
	}
	if got := l.m.View().Jobs(JobFilter{Limit: 9, Hold: in[0].Number}); len(got) != 0 {
		t.Errorf("%v", got)
	}
	restored(t, l.m)
}

// TestARegistrationDoesNotKillLostJobs: the hold and the jobs inside are lost together, and
// none is killed as well.
func TestARegistrationDoesNotKillLostJobs(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(holdOf("box:gpu0", 600)))
	in := l.running(l.queued(inside(h)))
	again := register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0))
	again.Devices[0].Begun = h.Lease
	l.ok(again)
	l.wantJob(h.Number, model.JobLost)
	if j := l.wantJob(in.Number, model.JobLost); j.KillRequested {
		t.Errorf("%+v", j)
	}
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonRegistration)
}

// TestAReportBeginsALease: the hold could not start, but the host has reported
// about the lease. So the jobs inside are neither requeued nor treated as never started.
func TestAReportBeginsALease(t *testing.T) {
	l := atInside(t)
	h := l.queued(holdOf("box:gpu0", 600))
	in := l.queued(inside(h))
	failed := exited(h, "i1", 0)
	failed.End, failed.ExitCode = model.EndStartFailed, nil
	l.ok(failed)
	if lease := l.m.View().Lease(h.Lease); !lease.Begun {
		t.Errorf("%+v", lease)
	}
	l.advanceMS(10_000)
	l.ok(gone(in.Number))
	l.wantJob(in.Number, model.JobAssigned)
}

// TestAHoldThatHasNotStartedSurvivesARegistration: a job inside was killed while
// the hold waited for its hook. The host has reported about the lease but not started it, so the
// hold is ordered again.
func TestAHoldThatHasNotStartedSurvivesARegistration(t *testing.T) {
	for _, begun := range []bool{false, true} {
		l := atInside(t)
		h := l.queued(holdOf("box:gpu0", 600))
		in := l.queued(inside(h))
		l.ok(&command.JobKill{Job: in.Number, By: "ann"})
		l.ok(&command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: ref(in), End: model.EndKilled, OutputKnown: true}})
		again := register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0))
		want := model.JobAssigned
		if begun {
			again.Devices[0].Begun, want = h.Lease, model.JobLost
		}
		l.ok(again)
		l.wantJob(h.Number, want)
	}
}

// TestTheTextsOfTheJobsInsideAHoldAreBounded: the limit is for all jobs together, existing and new.
func TestTheTextsOfTheJobsInsideAHoldAreBounded(t *testing.T) {
	l := atInside(t)
	h := l.queued(holdOf("box:gpu0", 600))
	large := inside(h)
	large.Command = []string{"run", strings.Repeat("x", 900_000)}
	for range 4 {
		l.ok(submit(large))
	}
	l.refused(command.HoldFull, submit(inside(h), large))
	l.ok(submit(inside(h)))
	// Ended jobs do not count.
	l.ok(exited(l.m.View().LiveInside(h.Number)[0], "i1", 0))
	l.ok(submit(large))
}

// TestJobsInsideAHoldPassTheBoundsOfTheQueue: they are never queued.
func TestJobsInsideAHoldPassTheBoundsOfTheQueue(t *testing.T) {
	l := atInside(t)
	h := l.queued(holdOf("box:gpu0", 600))
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_queued", Value: 1}, {Name: "max_selectors", Value: 1}}})
	l.queued(pinned("box:gpu0"))
	l.refused(command.QueueFull, submit(pinned("box:gpu0")))
	l.ok(submit(inside(h), inside(h)))
	l.refused(command.QueueFull, submit(inside(h), pinned("box:gpu0")))
}

// TestASessionOfAHoldOnADeadHostEndsWithoutIt: the jobs are retained, but the client will not
// return.
func TestASessionOfAHoldOnADeadHostEndsWithoutIt(t *testing.T) {
	l := atInside(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 1}}})
	h := l.running(l.queued(sessionHold("box:gpu0")))
	in := l.running(l.queued(inside(h)))
	l.advanceMS(10 * minuteMS)
	sweep := unheard(h, 10*minuteMS, 10*minuteMS)
	sweep.Silent = []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: 6 * minuteMS, DetachedMS: 6 * minuteMS}}
	l.ok(sweep)
	l.wantJob(h.Number, model.JobKilled)
	l.wantJob(in.Number, model.JobKilled)
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonWorkerLost)
}

// TestALaterLeaderKeepsAPlacementInsideAHold: it belongs to the epoch of its lease, so the new
// leader does not requeue it.
func TestALaterLeaderKeepsAPlacementInsideAHold(t *testing.T) {
	l := atInside(t)
	h := l.queued(holdOf("box:gpu0", 600))
	l.lead()
	in := l.queued(inside(h))
	l.ok(&command.JobKill{Job: in.Number, By: "ann"})
	l.advanceMS(10_000)
	l.ok(gone(in.Number))
	l.wantJob(in.Number, model.JobAssigned)
}

// sessionHold returns a hold whose client can be silent for one minute.
func sessionHold(device string) model.JobSpec {
	s := holdOf(device, 3600)
	s.SessionS = 60
	return s
}

// unheard returns a sweep that reports the silence of the client of a hold.
func unheard(j *model.Job, epochMS, silenceMS int64) *command.Sweep {
	return &command.Sweep{EpochMS: epochMS, Sessions: []command.SessionSilence{{Job: j.Number, SilenceMS: silenceMS}}}
}

// TestASilentClientIsReportedThenEndsItsHold: half of the session timeout causes a warning, which
// ends with the next contact. The full timeout ends the hold and the jobs inside.
func TestASilentClientIsReportedThenEndsItsHold(t *testing.T) {
	l := atInside(t)
	h := l.running(l.queued(sessionHold("box:gpu0")))
	in := l.queued(inside(h))
	if got := l.m.View().Sessions(); len(got) != 1 || got[0].Number != h.Number {
		t.Errorf("%v have sessions", got)
	}
	l.advanceMS(600_000)
	l.ok(unheard(h, 600_000, 29_999))
	l.wantEvents()
	l.ok(unheard(h, 600_000, 30_000))
	l.wantEvents(command.EventHoldSilent)
	l.ok(unheard(h, 600_000, 45_000))
	l.wantEvents()
	if !l.job(h.Number).SessionSilent {
		t.Error("the row is not marked")
	}
	l.ok(unheard(h, 600_000, 0))
	l.wantEvents(command.EventHoldContact)
	l.ok(unheard(h, 600_000, 0))
	l.wantEvents()
	l.ok(unheard(h, 600_000, 59_999))
	l.ok(unheard(h, 600_000, 60_000))
	l.wantEvents(command.EventKillRequested, command.EventKillRequested)
	if j := l.wantJob(h.Number, model.JobRunning); !j.KillRequested || j.KillBy != "no contact with its client for 1m" {
		t.Errorf("%+v", j)
	}
	if j := l.job(in.Number); !j.KillRequested {
		t.Errorf("%+v", j)
	}
	l.ok(unheard(h, 600_000, 0)) // too late
	l.wantEvents()
}

// TestNoSessionEndsDuringTheHoldoff: the silence is limited to the age of the epoch and of the
// hold. The warning still appears.
func TestNoSessionEndsDuringTheHoldoff(t *testing.T) {
	l := atInside(t)
	s := holdOf("box:gpu0", 3600)
	s.SessionS = model.MinSessionS
	h := l.running(l.queued(s))
	l.advanceMS(600_000)
	l.lead()
	l.advanceMS(29_999)
	l.ok(unheard(h, 1<<40, 1<<40))
	l.wantEvents(command.EventHoldSilent)
	if l.job(h.Number).KillRequested {
		t.Error("ended within the holdoff")
	}
	young := l.queued(sessionHold("box:gpu1"))
	l.advanceMS(29_999)
	l.ok(&command.Sweep{EpochMS: 1 << 40, Sessions: []command.SessionSilence{{Job: h.Number, SilenceMS: 1 << 40}, {Job: young.Number, SilenceMS: 1 << 40}}})
	if !l.job(h.Number).KillRequested || l.job(young.Number).KillRequested || l.job(young.Number).SessionSilent {
		t.Error("after the holdoff, or before the hold was there")
	}
}

// TestAHoldInTheQueueEndsWithItsSession: otherwise it would occupy a device without a client.
func TestAHoldInTheQueueEndsWithItsSession(t *testing.T) {
	l := atInside(t)
	first := l.running(l.queued(holdOf("box:gpu0", 600)))
	h := l.queued(sessionHold("box:gpu0"))
	l.advanceMS(60_000)
	l.ok(unheard(h, 60_000, 60_000))
	l.wantEvents(command.EventHoldSilent, command.EventJobEnded)
	if j := l.wantJob(h.Number, model.JobKilled); !strings.HasPrefix(j.EndReason, "no contact with its client") || j.Origin != model.OriginUser {
		t.Errorf("%+v", j)
	}
	l.ok(unheard(h, 60_000, 60_000))
	l.ok(unheard(first, 60_000, 60_000)) // it has no session
	l.wantEvents()
	if len(l.m.View().Sessions()) != 0 {
		t.Error("its session is still listed")
	}
}

func TestASessionIsBoundedAndNotForJobsInsideAHold(t *testing.T) {
	l := atInside(t)
	for _, seconds := range []int64{-1, model.MinSessionS - 1, model.MaxSessionS + 1} {
		s := holdOf("box:gpu0", 600)
		s.SessionS = seconds
		l.refused(command.BadRequest, submit(s))
	}
	s := inside(l.running(l.queued(holdOf("box:gpu0", 600))))
	s.SessionS = 60
	l.refused(command.BadRequest, submit(s))
}
