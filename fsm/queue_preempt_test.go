package fsm

import (
	"fmt"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// preemptHosts returns a new cluster whose hosts have two GPUs each and can stop jobs, after 10 minutes.
func preemptHosts(tb testing.TB, hosts ...string) *log {
	l := began(tb)
	l.ok(configured("preempt_after_ms", 10*minuteMS))
	l.advanceMS(secondMS)
	for _, host := range hosts {
		r := register(host, "i1", spec("g0", 0, "vram", "80G"), spec("g1", 0, "vram", "80G"))
		r.Protocol = model.ProtocolRequeue
		l.ok(r)
	}
	return l
}

// submittedBy returns a job of another user than ann.
func submittedBy(user string, s model.JobSpec) model.JobSpec {
	s.Submitter = user
	return s
}

// inBackground returns a preemptible job of bob.
func inBackground(s model.JobSpec) model.JobSpec {
	s.Preemptible = true
	return submittedBy("bob", s)
}

// occupy runs a preemptible job on each device.
func (l *log) occupy(devices ...string) (jobs []*model.Job) {
	l.tb.Helper()
	for _, id := range devices {
		jobs = append(jobs, l.running(l.queued(inBackground(pinned(id)))))
	}
	return jobs
}

func (l *log) wantClaim(j *model.Job, devices ...string) {
	l.tb.Helper()
	if j = l.wantJob(j.Number, model.JobQueued); !slices.Equal(j.Claim, devices) {
		l.tb.Fatalf("job %d claims %v, want %v", j.Number, j.Claim, devices)
	}
}

// stopVictims lets the minimum runtime pass, and reports the end of each job that is then preempted.
func (l *log) stopVictims() (stopped []uint64) {
	l.tb.Helper()
	l.advanceMS(10 * minuteMS)
	l.ok(&command.Sweep{})
	for _, j := range l.m.View().jobs.all() {
		if j.State.Active() && j.KillCause == model.KillPreempted {
			l.ok(endedAs(j, model.EndKilled))
			stopped = append(stopped, j.Number)
		}
	}
	return stopped
}

func TestEveryKindOfOrdinaryJobPreempts(t *testing.T) {
	for name, c := range map[string]struct {
		body    *command.JobEnqueue
		claim   []string
		stopped []uint64
	}{
		"a hold":           {submit(holdOf("a:g1", 3600)), []string{"a:g1"}, []uint64{2}},
		"free and taken":   {submit(gpus(2, 0, 0)), []string{"b:g0", "b:g1"}, []uint64{3}},
		"several hosts":    {submit(gpus(2, 2, 0)), []string{"a:g0", "a:g1", "b:g0", "b:g1"}, []uint64{1, 2, 3}},
		"over its quota":   {submit(submittedBy("cid", pinned("a:g0"))), []string{"a:g0"}, []uint64{1}},
		"array, 1 at once": {&command.JobEnqueue{Jobs: []model.JobSpec{gpus(2, 0, 0)}, Each: []model.Axis{{Name: "n", Values: []string{"1", "2"}}}, AtOnce: 1}, []string{"b:g0", "b:g1"}, []uint64{3}},
	} {
		t.Run(name, func(t *testing.T) {
			l := preemptHosts(t, "a", "b")
			l.ok(&command.QuotaSet{User: "cid"})
			l.occupy("a:g0", "a:g1", "b:g0")
			l.ok(c.body)
			l.wantClaim(l.job(4), c.claim...)
			if got := l.stopVictims(); !slices.Equal(got, c.stopped) {
				t.Errorf("stopped %v, want %v", got, c.stopped)
			}
			for _, j := range l.m.View().Ranks(l.job(4)) {
				l.wantJob(j.Number, model.JobAssigned)
			}
		})
	}
}

func TestAClaimEndsWithItsDevice(t *testing.T) {
	relabel := &command.LabelsReplace{Host: "a", Instance: "i1", Source: model.Declared, Sets: []model.DeviceLabels{{Name: "g1", Labels: kvs("other", "1")}}}
	ceiling := register("a", "i1", spec("g0", 0, "vram", "80G"), spec("g1", 60, "vram", "80G"))
	ceiling.Protocol, ceiling.Jobs = model.ProtocolRequeue, []model.JobRef{{Job: 1, Lease: 1}}
	without := register("a", "i1", spec("g0", 0, "vram", "80G"))
	without.Protocol, without.Jobs = ceiling.Protocol, ceiling.Jobs
	for name, bodies := range map[string][]any{
		"fault":   {&command.DeviceFault{Device: "a:g1", Detail: "XID 79"}},
		"drain":   {&command.HostDrain{Host: "a"}},
		"silence": {silent("a", "i1", minuteMS)},
		"labels":  {relabel},
		"ceiling": {ceiling},
		"retired": {without, &command.DeviceRetire{Device: "a:g1"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := preemptHosts(t, "a")
			l.occupy("a:g0")
			j := l.queued(gpus(2, 0, 3600))
			l.wantClaim(j, "a:g0", "a:g1")
			l.advanceMS(minuteMS)
			for _, r := range l.many(bodies...) {
				if r.Code != command.OK {
					t.Fatal(r.Message)
				}
			}
			l.wantClaim(j)
			if stopped := l.stopVictims(); (stopped != nil) != (name == "drain") { // a drain preempts by itself
				t.Errorf("%v were stopped", stopped)
			}
		})
	}
}

// TestAFailedClaimCostsNoTurn: otherwise a short silence would put a job that has waited for hours last.
func TestAFailedClaimCostsNoTurn(t *testing.T) {
	l := preemptHosts(t, "a")
	first := l.running(l.queued(submittedBy("cid", pinned("a:g0"))))
	l.occupy("a:g1")
	large := l.queued(gpus(2, 0, 0))
	l.advanceMS(8 * hourMS)
	l.queued(submittedBy("dan", gpus(2, 0, 0)))
	l.advanceMS(hourMS)
	l.ok(exited(first, "i1", 0))
	l.wantClaim(large, "a:g0", "a:g1")
	l.ok(&command.HostDrain{Host: "a"})
	l.ok(&command.HostDrain{Host: "a", Off: true})
	l.wantClaim(large, "a:g0", "a:g1")
}

func TestAClaimCountsForTurnsAndQuotasAndAPreemptibleJobDoesNot(t *testing.T) {
	for _, turns := range []int64{0, 1} {
		l := preemptHosts(t, "a")
		l.ok(configured("fair_turns", turns))
		if turns == 0 {
			l.ok(&command.QuotaSet{User: model.EveryUser, Devices: 1})
		}
		l.occupy("a:g0", "a:g1") // for bob
		jobs := l.ok(submit(gpus(1, 0, 0), gpus(1, 0, 0), submittedBy("bob", gpus(1, 0, 0)))).Jobs
		l.wantClaim(jobs[0], "a:g0")
		l.wantClaim(jobs[1])
		l.wantClaim(jobs[2], "a:g1")
	}
}

func TestUsersTakeTurnsWithTheirPreemptibleJobs(t *testing.T) {
	l := preemptHosts(t, "a")
	s := inBackground(gpus(1, 0, 0))
	jobs := l.ok(submit(s, s, s, submittedBy("cid", s))).Jobs
	l.wantJob(jobs[1].Number, model.JobQueued)
	l.wantJob(jobs[3].Number, model.JobAssigned)
}

func TestAClaimantCombinesItsFreeDevicesWithOthers(t *testing.T) {
	l := preemptHosts(t, "a", "b", "c")
	busy := l.queued(submittedBy("cid", gpus(2, 0, 0))) // on a
	victim := l.occupy("b:g0")[0]
	l.queued(inBackground(pinned("a:g0")))
	j := l.queued(gpus(2, 2, 0))
	l.wantClaim(j, "b:g0", "b:g1", "c:g0", "c:g1")
	l.ok(exited(busy, "i1", 0))
	if got := l.wantJob(j.Number+1, model.JobAssigned); got.Host != "c" || l.stopVictims() != nil {
		t.Errorf("its second host is %s, or %d was stopped", got.Host, victim.Number)
	}
}

// TestALongerLimitCannotDelayTheReservationThroughAClaim: the job has got the device because it was short.
func TestALongerLimitCannotDelayTheReservationThroughAClaim(t *testing.T) {
	l := preemptHosts(t, "a")
	l.queued(forS(pinned("a:g0"), 2*3600))
	l.queued(gpus(2, 0, 0))
	l.occupy("a:g1")
	short := l.queued(gpus(1, 0, 3600))
	l.wantClaim(short, "a:g1")
	l.ok(&command.LeaseExtend{Job: short.Number, MaxRuntimeS: 2 * 3600, By: "ann"})
	l.wantClaim(short)
}

func TestASweepIsDueWhenTheYoungestVictimIs(t *testing.T) {
	l := preemptHosts(t, "a")
	l.occupy("a:g0")
	l.advanceMS(hourMS)
	young := l.occupy("a:g1")[0]
	l.queued(gpus(2, 0, 0))
	for _, afterMS := range []int64{10 * minuteMS, minuteMS} {
		l.ok(configured("preempt_after_ms", afterMS))
		if at, ok := l.m.View().SweepAtMS(); !ok || at != young.StartUptimeMS+afterMS || l.job(1).KillRequested {
			t.Errorf("a sweep is due at %d (%v), want %d; the older job is %+v", at, ok, young.StartUptimeMS+afterMS, l.job(1))
		}
	}
	l.advanceMS(minuteMS)
	l.ok(&command.Sweep{})
	if _, ok := l.m.View().SweepAtMS(); ok || !l.job(1).KillRequested || !l.job(2).KillRequested {
		t.Errorf("another sweep is due (%v), or a victim was not signalled", ok)
	}
}

func TestAClaimantCanBeDeletedInTheEntryOfASweep(t *testing.T) {
	l := preemptHosts(t, "a")
	l.ok(configured("max_finished", 0))
	victim := l.occupy("a:g0")[0]
	j := l.queued(pinned("a:g0"))
	l.advanceMS(10 * minuteMS)
	l.many(&command.Sweep{}, &command.JobKill{Job: j.Number}, &command.JobPrune{Limit: 1})
	if l.job(j.Number) != nil || l.job(victim.Number).KillRequested {
		t.Errorf("%+v\n%+v", l.job(j.Number), l.job(victim.Number))
	}
}

func TestAClaimWaitsForTheJobsInsideAVictim(t *testing.T) {
	l := preemptHosts(t, "a")
	victim := l.occupy("a:g0")[0]
	step := l.running(l.queued(model.JobSpec{Of: victim.Number, Command: []string{"true"}, Submitter: "bob"}))
	j := l.queued(pinned("a:g0"))
	l.advanceMS(10 * minuteMS)
	l.ok(&command.Sweep{})
	l.ok(endedAs(victim, model.EndKilled))
	l.wantClaim(j, "a:g0")
	l.ok(endedAs(step, model.EndKilled))
	l.wantJob(j.Number, model.JobAssigned)
}

func TestAJobInASlotPreemptsOnlyThere(t *testing.T) {
	l := preemptHosts(t)
	r := register("a", "i1", spec("g0", 0, "vram", "80G"))
	r.Protocol = model.ProtocolRequeue
	declareSlots(l.m.View(), r, 1)
	l.ok(r)
	l.occupy("a:g0")
	s := model.JobSpec{NoGPU: true, Command: []string{"true"}, Submitter: "ann"}
	victim := l.running(l.queued(inBackground(s)))
	j := l.queued(s)
	l.wantClaim(j, victim.Devices...)
	l.stopVictims()
	l.wantJob(j.Number, model.JobAssigned)
}

func TestARestoreOfALostClusterDropsClaims(t *testing.T) {
	l := preemptHosts(t, "a")
	victim := l.occupy("a:g0")[0]
	j := l.queued(gpus(2, 0, 0))
	for _, queue := range []bool{false, true} {
		next := l.elsewhere(l.backup(), queue)
		r := register("a", "i2", spec("g0", 0, "vram", "80G"), spec("g1", 0, "vram", "80G"))
		r.Protocol, r.Jobs = model.ProtocolRequeue, []model.JobRef{ref(victim)}
		next.ok(r)
		if queue {
			next.wantClaim(j, "a:g0", "a:g1")
		} else if !next.device("a:g1").Free() {
			t.Errorf("%+v", next.device("a:g1"))
		}
	}
}

func TestIdleJobsAndPreemption(t *testing.T) {
	for name, c := range map[string]struct {
		waiting model.JobSpec
		ended   []uint64
	}{
		"no job ends for a preemptible one": {inBackground(gpus(1, 0, 0)), nil},
		"preemption suffices":               {gpus(1, 0, 0), nil},
		"the job needs both devices":        {gpus(2, 0, 0), []uint64{1}},
	} {
		t.Run(name, func(t *testing.T) {
			l := preemptHosts(t, "a")
			l.ok(configured("idle_after_ms", hourMS))
			l.ok(configured("preempt_after_ms", dayMS))
			jobs := append([]*model.Job{l.heldFor("a:g0")}, l.occupy("a:g1")...)
			l.notified(jobs[0])
			l.queued(c.waiting)
			if ended := l.reportIdle(2*hourMS, jobs...); !slices.Equal(ended, c.ended) || l.job(2).Idle != nil {
				t.Errorf("ended %v, want %v; the preemptible job is idle: %v", ended, c.ended, l.job(2).Idle)
			}
		})
	}
}

// BenchmarkPreempts measures three entries on 1,000 devices with preemptible jobs: a job claims a device, it
// starts when its victim has ended, and the victim starts again after it.
func BenchmarkPreempts(b *testing.B) {
	for _, queued := range []int{1_000, 10_000, 100_000} {
		b.Run(fmt.Sprint("queued=", queued), func(b *testing.B) {
			l := preemptHosts(b)
			l.check, l.m.work.settings.MaxQueued, l.m.work.settings.MaxQueuedBytes = false, 1<<40, 1<<40
			l.ok(configured("preempt_after_ms", 0))
			for h := range 125 {
				r := register(fmt.Sprint("h", h), "i1")
				for d := range 8 {
					r.Devices = append(r.Devices, spec(fmt.Sprint("g", d), 0, "vram", "80G"))
				}
				r.Protocol = model.ProtocolRequeue
				l.ok(r)
			}
			fill(l, 1000+queued, func(int) model.JobSpec { return inBackground(gpus(1, 0, 0)) })
			for b.Loop() {
				j := l.queued(gpus(1, 0, 0))
				l.ok(endedAs(l.m.View().Victims(j)[0], model.EndKilled))
				l.ok(exited(l.job(j.Number), "i1", 0))
				l.entries = nil
			}
		})
	}
}

// Each change makes a claim useless without touching its job or its device.
func TestNoJobIsPreemptedForAClaimThatHasBecomeUseless(t *testing.T) {
	// Its GPU is out of service, so the claiming job cannot start there.
	longGPU := func(l *log) {
		r := register("b", "i1", spec("long", 0, "pool", "a"))
		l.many(r, &command.DeviceFault{Device: "b:long", Detail: "broken"})
	}
	for name, c := range map[string]struct{ before, change func(*log) }{
		"a GPU for long jobs appears": {func(*log) {}, longGPU},
		"a group gives up such a GPU": {
			func(l *log) {
				longGPU(l)
				l.ok(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"cid"}, SetHosts: true, Hosts: []string{"b"}})
			},
			func(l *log) { l.ok(&command.GroupRemove{Name: "vision"}) },
		},
	} {
		for _, level := range []uint32{levelValidClaims - 1, levelValidClaims} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				l := beganAt(t, level)
				l.ok(configured("preempt_after_ms", 10*minuteMS))
				l.advanceMS(secondMS)
				r := register("a", "i1", spec("short", halfHourS, "pool", "a"))
				r.Protocol = model.ProtocolRequeue
				l.ok(r)
				c.before(l)
				victim := l.occupy("a:short")[0]
				j := l.queued(limitedTo(1, 0))
				l.wantClaim(j, "a:short")

				c.change(l)
				stopped := l.stopVictims()
				l.wantClaim(j)
				if want := level < levelValidClaims; slices.Contains(stopped, victim.Number) != want {
					t.Errorf("the jobs %v were stopped; want job %d among them: %t", stopped, victim.Number, want)
				}
			})
		}
	}
}
