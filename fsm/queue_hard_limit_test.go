package fsm

import (
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

func atMost(devices int64) *command.QuotaSet {
	return &command.QuotaSet{User: model.EveryUser, KeepDevices: true, SetMax: true, Max: devices}
}

// withLimit returns a cluster with hosts of four GPUs, and a hard limit for every user.
func withLimit(t *testing.T, devices int64, hosts ...string) *log {
	l := began(t)
	for _, host := range hosts {
		r := withGPUs(host, 4)
		r.Protocol = model.ProtocolServices
		l.ok(r)
	}
	l.ok(atMost(devices))
	return l
}

func (l *log) wantCounted(devices int64) {
	l.tb.Helper()
	if got := l.m.View().Counted()["ann"]; got != devices {
		l.tb.Fatalf("%d devices count for ann, want %d", got, devices)
	}
}

func (l *log) finish(j *model.Job) {
	l.tb.Helper()
	l.ok(exited(l.job(j.Number), "i1", 0))
}

func TestTheSoftQuotaAndTheHardLimitAreIndependent(t *testing.T) {
	l := withLimit(t, 16)
	expect := func(soft, hard int64) {
		t.Helper()
		gotSoft, _ := l.m.View().Quota("ann")
		if gotHard, _ := l.m.View().HardLimit("ann"); gotSoft != soft || gotHard != hard {
			t.Errorf("ann has %d and %d, want %d and %d", gotSoft, gotHard, soft, hard)
		}
	}
	l.ok(&command.QuotaSet{User: model.EveryUser, Devices: 2})
	expect(2, 16)
	l.ok(&command.QuotaSet{User: "ann", KeepDevices: true, SetMax: true, Max: 8})
	expect(2, 8)
	l.ok(&command.QuotaSet{User: "ann", Devices: 4})
	expect(4, 8)
	l.ok(&command.QuotaSet{User: "ann", Off: true})
	expect(2, 8)
	l.refused(command.NotFound, &command.QuotaSet{User: "ann", Off: true})
	l.refused(command.BadRequest, atMost(-1))
	l.ok(&command.QuotaSet{User: "ann", KeepDevices: true, MaxOff: true})
	expect(2, 16)
	if len(l.m.View().Quotas()) != 1 {
		t.Error("an empty row is left")
	}
}

func TestOnePassStaysWithinTheHardLimit(t *testing.T) {
	l := withLimit(t, 2, "a", "b")
	jobs := l.ok(submit(slices.Repeat([]model.JobSpec{gpus(1, 0, 3600)}, 4)...)).Jobs
	l.wantCounted(2)
	w := l.waiting(jobs[2].Number)
	wantCodes(t, w.reasons, WaitLimit)
	wantWords(t, w.reasons[0].Message, "limit is 2", "--preemptible")
	if w.start.After != jobs[0].Number {
		t.Errorf("it is expected to start after job %d, want %d", w.start.After, jobs[0].Number)
	}
	if advice := l.m.View().AdviseJob(l.queued(gpus(1, 0, 0)), AdviceLimits{}, l.m.View().NowMS()); len(advice) != 1 || !advice[0].Preemptible {
		t.Errorf("the advice is %+v", advice)
	}
	exempt := gpus(4, 0, 0)
	exempt.Preemptible = true
	l.wantJob(l.queued(exempt).Number, model.JobAssigned)

	l.ok(atMost(1))
	l.wantCounted(2)
	l.finish(jobs[0])
	l.wantCounted(1)
	l.finish(jobs[1])
	l.wantJob(jobs[2].Number, model.JobAssigned)
}

func TestAJobThatCanNeverFitIsRefused(t *testing.T) {
	l := withLimit(t, 2, "a", "b", "c")
	for _, s := range []model.JobSpec{gpus(3, 0, 0), gpus(2, 2, 0), holdOf("a:g0,a:g1,a:g2", 60)} {
		l.refused(command.AboveMax, submit(s))
	}
	l.refused(command.AboveMax, llm(gpus(3, 0, 0)))
	l.ok(vision("c"))
	if r := l.loggedIn(submit(gpus(2, 3, 0))); r.Code != command.AboveMax {
		t.Errorf("two common hosts: %q", r.Code)
	}
	l.submitted(gpus(2, 2, 0))
	l.wantCounted(2)
}

func TestAJobAtTheLimitReservesNothingAndEndsNoJob(t *testing.T) {
	l := withLimit(t, 4, "a", "b")
	own := l.serving(serviceOf("own", pinned("a:g0")))
	other := l.serving(serviceOf("other", ofBob(pinned("b:g0"))))
	l.occupy("b:g1", "b:g2", "b:g3")
	j := l.queued(gpus(4, 0, 0))
	l.advanceMS(hourMS)
	l.ok(unused(hourMS, own, other))
	l.wantService("own", model.ServiceReady)
	l.wantService("other", model.ServiceReady)
	l.wantClaim(j)
	if l.m.View().Reservation() != nil {
		t.Errorf("it has reserved %+v", l.m.View().Reservation())
	}
	wantWords(t, l.waiting(j.Number).reason(t, WaitLimit).Message, "services")
	l.wantJob(l.queued(gpus(1, 0, 0)).Number, model.JobAssigned) // it does not fit beside the service
}

func TestAJobAtTheLimitHoldsBackLaterOnesOfItsOwner(t *testing.T) {
	l := withLimit(t, 4, "a", "b")
	first := l.queued(gpus(2, 0, 3600))
	large, small := l.queued(gpus(3, 0, 0)), l.queued(gpus(1, 0, 60))
	wantWords(t, l.waiting(small.Number).reason(t, WaitLimit).Message, large.ID())
	l.wantJob(l.queued(ofBob(gpus(1, 0, 0))).Number, model.JobAssigned)
	l.wantJob(l.ok(llm(gpus(1, 0, 0))).Jobs[0].Number, model.JobAssigned)
	l.finish(first)
	l.wantJob(large.Number, model.JobAssigned)
	l.wantJob(small.Number, model.JobQueued)
}

func TestAPromisedJobAndAClaimCountAsHeld(t *testing.T) {
	l := withLimit(t, 4, "a")
	blocker := l.queued(ofBob(gpus(1, 0, 3600)))
	large := l.queued(gpus(4, 0, 0))
	l.wantPromise(large)
	short := l.queued(gpus(1, 0, 60))
	wantWords(t, l.waiting(short.Number).reason(t, WaitLimit).Message, "reserved for "+large.ID())
	l.finish(blocker)
	l.wantJob(large.Number, model.JobAssigned)

	l = withLimit(t, 1, "a")
	l.occupy("a:g0", "a:g1", "a:g2", "a:g3")
	jobs := l.ok(submit(gpus(1, 0, 0), gpus(1, 0, 0))).Jobs
	l.wantClaim(jobs[0], "a:g0")
	l.wantClaim(jobs[1])
}

func TestASuccessorAndItsPredecessorCountOnce(t *testing.T) {
	l := withLimit(t, 1, "a", "b")
	hold := l.fail(l.running(l.queued(keeping())))
	waiting := l.queued(gpus(1, 0, 0))
	l.takeOver(hold)
	l.wantJob(waiting.Number, model.JobQueued)

	l = withLimit(t, 1, "a", "b")
	l.serving(llm(gpus(1, 0, 0)))
	waiting = l.queued(gpus(1, 0, 0))
	l.ok(&command.HostDrain{Host: "a"})
	moved := l.wantOn(l.llmJob(model.JobAssigned), "b:g0")
	l.wantCounted(1)
	l.endKilled()
	l.ok(&command.HostDrain{Host: "a", Off: true})
	l.running(moved)
	l.advanceMS(2 * minuteMS)
	l.ok(&command.Sweep{EpochMS: hourMS, Silent: []command.AgentSilence{{Host: "b", Instance: "i1", SilenceMS: 2 * minuteMS}}})
	l.wantOn(l.llmJob(model.JobAssigned), "a:g0")
	l.wantJob(waiting.Number, model.JobQueued)

	l.ok(atMost(0))
	l.crashAfter(0, steadyMS)
	l.wantOn(l.llmJob(model.JobAssigned), "a:g0")
}

func TestAtTheLimitAMemberUsesClaimsAndReservesTheHostsOfTheGroup(t *testing.T) {
	l := withLimit(t, 1, "a", "own")
	l.ok(vision("own"))
	l.submitted(pinned("a:g0"))
	l.occupy("own:g3")
	first := l.wantOn(l.submitted(forS(pinned("own:g0"), 3600)), "own:g0")
	claimant := l.submitted(gpus(3, 0, 3600))
	l.wantClaim(claimant, "own:g1", "own:g2", "own:g3")
	large := l.submitted(gpus(4, 0, 0))
	l.wantPromise(large)
	l.stopVictims()
	l.wantCounted(1)

	l.ok(&command.GroupRemove{Name: "vision"})
	l.wantCounted(1) // as the leases have recorded
	l.finish(first)
	wantWords(t, l.waiting(large.Number).reason(t, WaitLimit).Message, "more than ann's hard limit")
}

func TestATakeoverBeginsToCountOnlyWithinTheLimit(t *testing.T) {
	l := withLimit(t, 1, "a", "own")
	l.ok(vision("own"))
	j := l.running(l.submitted(keeping()))
	l.submitted(pinned("a:g0"))
	l.ok(vision())
	l.ok(exited(j, "i1", 1))
	wantWords(t, l.job(j.Number).NotKept, "hard limit")
}

func TestAJobDoesNotWaitForAHostThatItsLimitNeverAllows(t *testing.T) {
	l := withLimit(t, 0, "a", "own")
	l.ok(vision("own"))
	refused := l.submitted(gpus(1, 0, 0))
	b := exited(refused, "i1", -1)
	b.End, b.Refusal = model.EndStartFailed, model.RefusalAccount
	l.ok(b)
	wantWords(t, l.wantJob(refused.Number, model.JobFailed).EndReason, "hard limit")

	members := l.loggedIn(&command.JobEnqueue{Jobs: []model.JobSpec{gpus(4, 0, 0)}, Each: []model.Axis{{Name: "n", Values: []string{"1", "2", "3", "4"}}}}).Array
	for i := range uint64(model.MaxMissing) {
		b := exited(l.job(members.Number+i), "i1", -1)
		b.End, b.CwdMissing = model.EndStartFailed, true
		l.ok(b)
	}
	l.wantJob(members.Number+model.MaxMissing, model.JobAssigned)
}

func TestAJobThatHasWaitedForTheLimitKeepsItsRoom(t *testing.T) {
	l := withLimit(t, 2, "a", "b")
	other := l.queued(ofBob(pinned("a:g0")))
	old := l.queued(pinned("a:g0"))
	later := l.ok(submit(slices.Repeat([]model.JobSpec{gpus(1, 0, 0)}, 4)...)).Jobs
	l.m = restored(t, l.m)
	l.finish(later[0])
	wantWords(t, l.waiting(later[2].Number).reason(t, WaitLimit).Message, old.ID())
	l.finish(later[1])
	l.wantCounted(1)
	l.finish(other)
	l.wantOn(old, "a:g0")
}

func TestAServiceGetsRoomBeforeTheJobsOfItsOwner(t *testing.T) {
	l := withLimit(t, 1, "a")
	sweep := l.ok(submit(slices.Repeat([]model.JobSpec{gpus(1, 0, 0)}, 3)...)).Jobs
	l.ok(llm(gpus(1, 0, 0)))
	l.finish(sweep[0])
	l.llmJob(model.JobAssigned)
}

func TestOnlyTwoJobsOfAServiceCountOnce(t *testing.T) {
	l := withLimit(t, 1, "a")
	l.serving(llm(pinned("a:g0")))
	l.serving(llm(pinned("a:g1")))
	l.ok(llm(pinned("a:g2")))
	l.llmJob(model.JobQueued)
	l.endKilled()
	l.llmJob(model.JobAssigned)
}

func TestJobsThatCannotStartHideNoneThatCould(t *testing.T) {
	l := withLimit(t, 1, "a")
	l.ok(configured("fair_turns", 0))
	service := l.serving(serviceOf("llm", submittedBy("eve", pinned("a:g0"))))
	l.queued(gpus(1, 0, 0))
	l.check = false
	l.ok(submit(slices.Repeat([]model.JobSpec{gpus(1, 0, 0)}, maxIdleCandidates)...))
	j := l.queued(ofBob(pinned("a:g0")))
	wantCodes(t, l.waiting(j.Number).reasons, WaitDeviceBusy)
	l.advanceMS(hourMS)
	l.ok(unused(hourMS, service))
	l.wantService("llm", model.ServiceSleeping)
}

func TestAJobKeepsNoRoomOnceItsHostIsDrained(t *testing.T) {
	l := withLimit(t, 2, "a", "b")
	l.queued(ofBob(pinned("a:g1")))
	l.serving(llm(pinned("a:g0")))
	l.queued(pinned("b:g0"))
	l.queued(pinned("a:g3"))
	l.ok(&command.HostDrain{Host: "a"})
	if got := l.m.View().meta.InLine; len(got) > 0 {
		t.Errorf("%v keep room, and cannot start", got)
	}
}

// lentAndClaimed returns a cluster in which ann's service runs on a lent device that bob's job has claimed.
// Her limit is 1, and the host far has a free device.
func lentAndClaimed(t *testing.T) (l *log, service, claimant *model.Job) {
	l = twoGPUs(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "preempt_after_ms", Value: 10 * minuteMS}, {Name: "idle_after_ms", Value: hourMS}}})
	blocker := l.running(l.queued(ofBob(gpus(1, 0, 48*3600))))
	claimant = l.queued(ofBob(gpus(2, 0, 3600)))
	service = l.serving(serviceOf("llm", selecting("vram")))
	l.finish(blocker)
	l.wantClaim(claimant, "box:gpu0", "box:gpu1")
	l.ok(&command.QuotaSet{User: "ann", KeepDevices: true, SetMax: true, Max: 1})
	l.ok(withGPUs("far", 1))
	return l, service, claimant
}

func TestALentDeviceCountsForItsServiceWhileAnotherUserClaimsIt(t *testing.T) {
	l, service, claimant := lentAndClaimed(t)
	j := l.queued(gpus(1, 0, 0))
	l.wantWaitReason(j, WaitLimit, "limit is 1")
	l.ok(&command.JobKill{Job: claimant.Number, Admin: true})
	l.wantJob(service.Number, model.JobRunning)
	l.wantJob(j.Number, model.JobQueued)
	l.wantCounted(1)
}

func TestAClaimOnALentDeviceMovesToFreeOnesAtTheLimit(t *testing.T) {
	l, service, claimant := lentAndClaimed(t)
	l.ok(&command.QuotaSet{User: "bob", KeepDevices: true, SetMax: true, Max: 2})
	l.ok(withGPUs("free", 2))
	l.wantHost(claimant, "free")
	if l.wantJob(service.Number, model.JobRunning).KillRequested {
		t.Error("the service is stopped for nothing")
	}
}

func TestAJobBehindALentDeviceOfItsOwnerEndsNoIdleJob(t *testing.T) {
	l, service, _ := lentAndClaimed(t)
	hold := holdOf("far:g0", 7*24*3600)
	hold.Submitter = "cid"
	idle := l.running(l.queued(hold))
	l.queued(gpus(1, 0, 0))
	l.notified(idle)
	if !l.job(service.Number).KillRequested {
		t.Fatal("the service is not being stopped")
	}
	if ended := l.reportIdle(2*hourMS, idle); ended != nil {
		t.Errorf("%v ended for a job that waits for its limit", ended)
	}
}

func TestADeviceThatTwoServicesOfAUserCouldKeepCountsInFull(t *testing.T) {
	lent, old, next := scheduler.Charge{User: "ann", Service: "a", Job: 1}, scheduler.Charge{User: "ann", Service: "b", Job: 2}, scheduler.Charge{User: "ann", Service: "b", Job: 3}
	var tally scheduler.Tally
	tally.Add(old, 1)
	for _, c := range combineCharges(lent, next, true) {
		if c.User != "" {
			tally.Add(c, 1)
		}
	}
	if tally.Devices() != 2 {
		t.Errorf("%d devices count, want that of each service", tally.Devices())
	}
}
