package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// sets returns a cluster with two hosts of four GPUs each.
func sets(t *testing.T) *log { return setsAt(t, featureLevel) }

func setsAt(t *testing.T, level uint32) *log {
	l := beganAt(t, level)
	for _, host := range []string{"a", "b"} {
		r := register(host, "i1")
		for _, name := range []string{"g0", "g1", "g2", "g3"} {
			r.Devices = append(r.Devices, spec(name, 0, "vram", "80G"))
		}
		l.ok(r)
	}
	return l
}

// gpus returns a job that needs n GPUs on each of several hosts.
func gpus(n, hosts uint32, limitS int64) model.JobSpec {
	s := forS(selecting("vram"), limitS)
	s.Count, s.Hosts = n, hosts
	return s
}

func TestASetIsOneLeaseOnOneHost(t *testing.T) {
	l := sets(t)
	l.queued(forS(pinned("a:g1"), 600))
	j := l.queued(gpus(4, 0, 60))
	if j.State != model.JobAssigned || j.Device() != "b:g0,b:g1,b:g2,b:g3" {
		t.Fatalf("%+v", j)
	}
	lease := l.m.View().Lease(j.Lease)
	if !slices.Equal(lease.Devices, j.Devices) || l.device("b:g3").Lease != lease.Number {
		t.Errorf("%+v", lease)
	}
	l.ok(started(j, "i1"))
	l.ok(exited(j, "i1", 0))
	if d := l.device("b:g3"); !d.Free() || d.FreeByMS != 0 {
		t.Errorf("%+v", d)
	}
	// Devices that are named must all be free.
	named := l.queued(pinned("a:g0,a:g1"))
	l.wantJob(named.Number, model.JobQueued)
	for _, s := range []model.JobSpec{pinned("a:g0,b:g0"), pinned("a:g1,a:g0"), pinned("a:g0,a:g0"), gpus(5, 0, 0), gpus(4, 3, 0)} {
		if r := l.one(submit(s)); r.Code == command.OK || r.Message == "" {
			t.Errorf("%q %d accepted", s.Pinned, s.Count)
		}
	}
}

// TestAStreamOfSmallJobsDoesNotDelayALargeOne: the large job gets its devices when the jobs that ran
// at its submission have ended.
func TestAStreamOfSmallJobsDoesNotDelayALargeOne(t *testing.T) {
	l := sets(t)
	var running []*model.Job
	for range 8 {
		running = append(running, l.running(l.queued(forS(selecting("vram"), 3600))))
	}
	large := l.queued(gpus(4, 0, 3600))
	r := l.m.View().Reservation()
	if r == nil || r.Job != large.Number || len(r.Devices) != 4 {
		t.Fatalf("%+v", r)
	}
	if w := l.waiting(large.Number); w.reason(t, WaitSet).Message == "" || w.start.AtMS == 0 {
		t.Errorf("%+v", w)
	}
	for i, j := range running[:3] { // of the reserved host, if all end in this order
		l.advanceMS(minuteMS)
		l.ok(exited(j, "i1", 0))
		small := l.queued(forS(selecting("vram"), 7200))
		l.wantJob(small.Number, model.JobQueued)
		if r := l.waiting(small.Number).reason(t, WaitReserved); !strings.Contains(r.Message, large.ID()) {
			t.Errorf("%d: %s", i, r.Message)
		}
	}
	short := l.queued(forS(selecting("vram"), 60))
	l.wantJob(short.Number, model.JobAssigned) // it ends before the reserved time
	l.ok(started(short, "i1"))
	l.ok(exited(short, "i1", 0))
	if r := l.one(&command.LeaseExtend{Job: running[3].Number, By: "ann", MaxRuntimeS: 7200}); r.Code != command.NotExtendable {
		t.Errorf("extended past the reservation: %+v", r)
	}
	l.ok(exited(running[3], "i1", 0))
	l.wantJob(large.Number, model.JobAssigned)
}

// TestShortJobsFillASetWithoutAKnownEnd: a job without a limit must not leave the devices next to it idle.
// Builds before level 2 do so.
func TestShortJobsFillASetWithoutAKnownEnd(t *testing.T) {
	l := setsAt(t, levelFill-1)
	endless := l.running(l.queued(pinned("a:g0")))
	l.running(l.queued(pinned("b:g0,b:g1,b:g2,b:g3")))
	large := l.queued(gpus(4, 0, 0))
	hour, longer := l.queued(forS(selecting("vram"), 3600)), l.queued(forS(selecting("vram"), 3601))
	l.wantJob(hour.Number, model.JobQueued)
	if r := l.waiting(hour.Number).reason(t, WaitReserved); strings.Contains(r.Message, "with a time limit") {
		t.Error(r.Message)
	}
	l.raiseTo(featureLevel)
	l.wantJob(hour.Number, model.JobAssigned)
	l.wantJob(longer.Number, model.JobQueued)
	if r := l.waiting(longer.Number).reason(t, WaitReserved); !strings.Contains(r.Message, "with a time limit of 1h or less") {
		t.Error(r.Message)
	}
	l.running(l.job(hour.Number))
	extend := &command.LeaseExtend{Job: hour.Number, By: "ann", MaxRuntimeS: 7200}
	if r := l.one(extend); r.Code != command.NotExtendable {
		t.Errorf("extended: %+v", r)
	}
	l.ok(exited(endless, "i1", 0))
	l.wantJob(longer.Number, model.JobQueued)
	l.wantJob(large.Number, model.JobQueued)
}

// TestAnExtensionSurvivesTheEndOfTheReservation in the same entry, which also deletes its job.
func TestAnExtensionSurvivesTheEndOfTheReservation(t *testing.T) {
	l := sets(t)
	l.ok(configured("max_finished", 0))
	l.running(l.queued(pinned("a:g0")))
	l.running(l.queued(pinned("b:g0,b:g1,b:g2,b:g3")))
	large := l.queued(gpus(4, 0, 0))
	short := l.running(l.queued(forS(selecting("vram"), 3600)))
	results := l.apply(encode(t, command.Request{}, &command.JobKill{Job: large.Number, By: "ann"}), encode(t, command.Request{}, &command.JobPrune{Limit: 10}),
		encode(t, command.Request{}, &command.LeaseExtend{Job: short.Number, By: "ann", MaxRuntimeS: 7200}))
	if r := results[2]; r.Code != command.OK || l.job(short.Number).MaxRuntimeS != 7200 {
		t.Errorf("%+v", r)
	}
	if l.job(large.Number) != nil {
		t.Error("the job with the reservation was not deleted")
	}
}

// TestShortJobsDoNotMoveAReservation: otherwise nothing would limit the wait of the large job.
func TestShortJobsDoNotMoveAReservation(t *testing.T) {
	l := sets(t)
	var onA []*model.Job
	for i := range 4 {
		onA = append(onA, l.running(l.queued(pinned(fmt.Sprintf("a:g%d", i)))))
	}
	l.running(l.queued(pinned("b:g0")))
	l.queued(gpus(4, 0, 0))
	var short []*model.Job
	for range 3 {
		short = append(short, l.running(l.queued(forS(selecting("vram"), 3600))))
	}
	endless := []*model.Job{l.queued(selecting("vram")), l.queued(selecting("vram"))}
	l.ok(exited(onA[0], "i1", 0))
	l.wantJob(endless[0].Number, model.JobAssigned)
	l.ok(exited(short[0], "i1", 0))
	l.wantJob(endless[1].Number, model.JobQueued)
	if r := l.m.View().Reservation(); r == nil || r.Devices[0] != "b:g0" {
		t.Errorf("%+v", r)
	}
}

// TestAReservationOfAnyHostLimitsAnExtension: extending a job on several hosts extends it on all of them.
func TestAReservationOfAnyHostLimitsAnExtension(t *testing.T) {
	l := sets(t)
	first := l.ok(submit(gpus(1, 2, 600))).Jobs[0]
	l.queued(forS(pinned(l.job(first.Number).Host+":g3"), 7200))
	l.queued(gpus(4, 0, 600))
	if r := l.m.View().Reservation(); r == nil || strings.HasPrefix(r.Devices[0], l.job(first.Number).Host) {
		t.Fatalf("%+v", r)
	}
	if r := l.one(&command.LeaseExtend{Job: first.Number, By: "ann", MaxRuntimeS: 1200}); r.Code != command.NotExtendable {
		t.Errorf("extended past the reservation on the other host: %+v", r)
	}
}

func TestAJobOnSeveralHostsStartsAndEndsTogether(t *testing.T) {
	l := sets(t)
	l.queued(forS(pinned("b:g0"), 600))
	waits := l.ok(submit(gpus(4, 2, 60))).Jobs
	if len(waits) != 2 || waits[1].Rank != 1 || waits[1].Array != waits[0].Number || l.m.View().QueuePosition(waits[1].Number) != 0 {
		t.Fatalf("%+v", waits)
	}
	l.ok(started(l.job(1), "i1"))
	l.ok(exited(l.job(1), "i1", 0))
	first, second := l.job(waits[0].Number), l.job(waits[1].Number)
	if first.Host != "a" || second.Host != "b" || first.Lease == second.Lease {
		t.Fatalf("%+v %+v", first, second)
	}
	l.ok(started(first, "i1"))
	l.ok(started(second, "i1"))
	l.ok(exited(second, "i1", 3))
	first = l.wantJob(first.Number, model.JobRunning)
	if !first.KillRequested || first.KillCause != model.KillWithRank || !l.device("b:g0").Free() || l.device("a:g0").Free() {
		t.Errorf("%+v", first)
	}
	l.ok(exited(first, "i1", 143))
	if !l.device("a:g0").Free() {
		t.Error("the devices of the first host are not free after its report")
	}
}

// TestTheOtherHostsDoNotWaitForAStartThatIsNeverReported: rank 0 has ended before.
func TestTheOtherHostsDoNotWaitForAStartThatIsNeverReported(t *testing.T) {
	l := sets(t)
	jobs := l.ok(submit(gpus(1, 2, 0))).Jobs
	l.ok(exited(jobs[0], "i1", 0))
	if j := l.job(jobs[1].Number); !j.KillRequested {
		t.Errorf("%+v", j)
	}
}

// TestAgingChangesEveryQueuedJob: also the jobs of other hosts, which the scheduler does not contain.
func TestAgingChangesEveryQueuedJob(t *testing.T) {
	l := sets(t)
	l.running(l.queued(retried(gpus(4, 0, 60), 1)))
	l.queued(gpus(4, 2, 60))
	l.ok(configured("aging_ms", minuteMS))
	l.advanceMS(10 * minuteMS)
	l.ok(silent("a", "i1", 10*minuteMS)) // the first job returns to the queue
}

// TestAHostThatDoesNotStartEndsTheOthers: 60 s after the first start.
func TestAHostThatDoesNotStartEndsTheOthers(t *testing.T) {
	l := sets(t)
	l.advanceMS(secondMS)
	jobs := l.ok(submit(gpus(1, 2, 0))).Jobs
	l.ok(started(jobs[0], "i1"))
	at, ok := l.m.View().SweepAtMS()
	if !ok || at != l.m.View().UptimeMS()+minuteMS {
		t.Fatalf("%d %v", at, ok)
	}
	l.advanceMS(minuteMS - 1)
	l.ok(&command.Sweep{})
	if l.job(jobs[0].Number).KillRequested {
		t.Error("killed too early")
	}
	l.advanceMS(1)
	l.ok(&command.Sweep{})
	for _, j := range jobs {
		if !l.job(j.Number).KillRequested {
			t.Errorf("%s continues", j.ID())
		}
	}
	// With retries, that is a failure of the host, unless the user kills the job.
	for _, killed := range []bool{false, true} {
		l = sets(t)
		l.advanceMS(secondMS)
		jobs = l.ok(submit(retried(gpus(1, 2, 0), 1))).Jobs
		l.ok(started(jobs[0], "i1"))
		l.advanceMS(minuteMS)
		l.ok(&command.Sweep{})
		if killed {
			l.ok(&command.JobKill{Job: jobs[0].Number, By: "ann"})
		}
		for _, j := range jobs {
			end := exited(j, "i1", 143)
			end.End = model.EndKilled
			l.ok(end)
		}
		for _, j := range jobs {
			if j := l.job(j.Number); j.State.Terminal() != killed {
				t.Errorf("killed by the user: %v, but %+v", killed, j)
			}
		}
	}
}

// TestAJobOverItsQuotaLetsOthersPass: it runs only on devices that no other queued job can use.
func TestAJobOverItsQuotaLetsOthersPass(t *testing.T) {
	l := sets(t)
	l.ok(&command.QuotaSet{User: "ann", Devices: 4})
	for range 8 { // no other user waits, so ann may use all
		if j := l.queued(selecting("vram")); j.State != model.JobAssigned {
			t.Fatalf("%+v", j)
		}
	}
	over := l.queued(selecting("vram"))
	if r := l.waiting(over.Number).reasons[0]; r.Code != WaitQuota {
		t.Errorf("%+v", r)
	}
	bob := selecting("vram")
	bob.Submitter = "bob"
	later := l.queued(bob)
	l.ok(started(l.job(1), "i1"))
	l.ok(exited(l.job(1), "i1", 0))
	l.wantJob(later.Number, model.JobAssigned)
	l.wantJob(over.Number, model.JobQueued)
	l.ok(&command.QuotaSet{User: "ann", Off: true})
	l.ok(started(l.job(2), "i1"))
	l.ok(exited(l.job(2), "i1", 0))
	l.wantJob(over.Number, model.JobAssigned)
}

func retried(s model.JobSpec, n uint32) model.JobSpec {
	s.Retries = n
	return s
}

// TestAJobReturnsToTheQueueWhenItsHostFails: with its ID, and only for faults of the host or device.
func TestAJobReturnsToTheQueueWhenItsHostFails(t *testing.T) {
	l := sets(t)
	l.queued(forS(pinned("b:g0,b:g1,b:g2,b:g3"), 600))
	j := l.running(l.queued(retried(gpus(4, 0, 60), 1)))
	l.advanceMS(10 * minuteMS)
	l.ok(silent("a", "i1", 10*minuteMS))
	j = l.wantJob(j.Number, model.JobQueued)
	if j.Attempt != 1 || j.Lease != 0 || j.Devices != nil || j.StartedAtMS != 0 || j.EndReason != "" || l.device("a:g0").State != model.DeviceUnhealthy {
		t.Fatalf("%+v", j)
	}
	l.ok(started(l.job(1), "i1"))
	l.ok(exited(l.job(1), "i1", 0))
	j = l.running(l.wantJob(j.Number, model.JobAssigned))
	l.ok(silent("b", "i1", 10*minuteMS))
	l.advanceMS(10 * minuteMS)
	l.ok(silent("b", "i1", 20*minuteMS))
	l.wantJob(j.Number, model.JobRunning) // without a retry, it waits for its host like any other job
	lostAfterMS := l.m.View().Settings().LostAfterMS
	l.advanceMS(lostAfterMS)
	l.ok(silent("b", "i1", 20*minuteMS+lostAfterMS))
	if j = l.wantJob(j.Number, model.JobLost); !strings.Contains(j.EndReason, "no retries are left") {
		t.Errorf("%+v", j)
	}

	l = sets(t)
	own := l.running(l.queued(retried(gpus(1, 0, 60), 3)))
	l.ok(exited(own, "i1", 1))
	l.wantJob(own.Number, model.JobFailed)
}

// TestAJobOnSeveralHostsIsRetriedAsAWhole: it waits until each host has ended it.
func TestAJobOnSeveralHostsIsRetriedAsAWhole(t *testing.T) {
	l := sets(t)
	jobs := l.ok(submit(retried(gpus(2, 2, 60), 1))).Jobs
	first, second := l.running(jobs[0]), l.running(jobs[1])
	fault := exited(second, "i1", 1)
	fault.Origin = model.OriginDevice
	l.ok(fault)
	if j := l.wantJob(second.Number, model.JobQueued); !j.Retrying || l.m.View().QueuePosition(first.Number) != 0 {
		t.Errorf("%+v", j)
	}
	if w := l.waiting(second.Number); w.reasons[0].Code != WaitRetrying || len(w.reasons) != 1 || !strings.Contains(w.start.Note, "other hosts") {
		t.Errorf("%+v", w)
	}
	l.ok(exited(l.wantJob(first.Number, model.JobRunning), "i1", 143))
	for _, j := range jobs {
		if j := l.wantJob(j.Number, model.JobAssigned); j.Attempt != 1 || j.KillRequested {
			t.Errorf("%+v", j)
		}
	}
}
