package fsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

func (l *log) expectedStart(j *model.Job) int64 {
	v := l.m.View()
	return v.Forecast(v.NowMS(), nil).StartOf(j).AtMS
}

func (l *log) wantPromise(j *model.Job) {
	l.tb.Helper()
	if r := l.m.View().Reservation(); r == nil || !r.Promise || r.Job != j.Number {
		l.tb.Fatalf("the reservation is %+v, want a promise to job %d", r, j.Number)
	}
}

func withPriority(s model.JobSpec, priority int8) model.JobSpec {
	s.Priority = priority
	return s
}

func TestAReservationBindsJobsOfTheSamePriority(t *testing.T) {
	for _, busy := range []uint32{1, 2} {
		l := yielding(t, 2)
		first := l.running(l.queued(gpus(busy, 0, hourS)))
		large := l.queued(gpus(2, 0, hourS))
		l.wantPromise(large)
		want := l.expectedStart(large)
		l.advanceMS(minuteMS)
		l.queued(submittedBy("ben", gpus(1, 0, 7*24*hourS)))
		l.queued(submittedBy("cid", gpus(2, 0, 7*24*hourS)))
		if got := l.expectedStart(large); got != want || want == 0 {
			t.Errorf("with %d busy: the start has moved from %d to %d", busy, want, got)
		}
		l.ok(exited(first, "i1", 0))
		l.wantJob(large.Number, model.JobAssigned)
	}
}

func TestAHigherPriorityPassesAReservationOrTakesIt(t *testing.T) {
	l := yielding(t, 2)
	l.running(l.queued(gpus(1, 0, hourS)))
	l.queued(gpus(2, 0, hourS))
	urgent := l.queued(submittedBy("ben", withPriority(gpus(2, 0, hourS), 1)))
	l.wantPromise(urgent)
	l.wantJob(l.queued(submittedBy("cid", withPriority(gpus(1, 0, 0), 1))).Number, model.JobQueued)
	l.wantJob(l.queued(submittedBy("dan", withPriority(gpus(1, 0, 0), 5))).Number, model.JobAssigned)
}

func TestNoPromiseIsMadeAboveAQuotaOrBeforeEarlierJobs(t *testing.T) {
	l := yielding(t, 2)
	l.running(l.queued(gpus(2, 0, hourS)))
	earlier := l.queued(submittedBy("ben", gpus(1, 0, 0)))
	l.advanceMS(minuteMS)
	large := l.queued(submittedBy("cid", gpus(2, 0, hourS)))
	if r := l.m.View().Reservation(); !r.Tentative {
		t.Errorf("%+v binds an earlier job", r)
	}
	l.ok(&command.JobKill{Job: earlier.Number, By: "ben"})
	l.wantPromise(large)

	l = yielding(t, 2)
	l.ok(&command.QuotaSet{User: "ann", Devices: 1})
	l.running(l.queued(gpus(1, 0, hourS)))
	l.queued(gpus(2, 0, hourS))
	if r := l.m.View().Reservation(); !r.Tentative {
		t.Errorf("%+v binds above the quota", r)
	}
}

func TestBackgroundWorkLeavesReservedDevicesInTime(t *testing.T) {
	l := yielding(t, 2)
	first := l.running(l.queued(gpus(1, 0, hourS)))
	large := l.queued(gpus(2, 0, hourS))
	want := l.expectedStart(large)
	background := l.running(l.queued(filler(1, 0)))
	if got := l.expectedStart(large); got != want {
		t.Errorf("background work has moved the start from %d to %d", want, got)
	}
	v := l.m.View()
	dueMS, _ := v.SweepAtMS()
	if wantMS := v.Reservation().UntilMS - scheduler.StopAllowanceMS; dueMS != wantMS {
		t.Fatalf("the next sweep is due at %d, want %d", dueMS, wantMS)
	}
	l.advanceMS(dueMS - v.UptimeMS())
	l.ok(&command.Sweep{})
	if j := l.job(background.Number); j.KillCause != model.KillPreempted {
		t.Fatalf("the background job is not stopped: %+v", j)
	}
	l.ok(afterSignal(background, 0))
	if reasons := l.m.View().WaitingAt(background.Number, 0); len(reasons) < 2 || reasons[1].Code != WaitReserved {
		t.Errorf("it waits because %+v", reasons)
	}
	l.ok(exited(first, "i1", 0))
	l.wantJob(large.Number, model.JobAssigned)
}

// randomJob returns a job with a time limit, of one of four users.
func randomJob(r *rand.Rand) model.JobSpec {
	s := gpus([]uint32{1, 1, 1, 2, 3, 4}[r.IntN(6)], []uint32{0, 0, 0, 2}[r.IntN(4)], int64(1+r.IntN(5*hourS)))
	return submittedBy(fmt.Sprint("user", r.IntN(4)), s)
}

// randomFiller returns a preemptible job with a short or the longest grace time, and mostly without a time limit.
func randomFiller(r *rand.Rand) model.JobSpec {
	s := filler([]uint32{1, 1, 1, 2}[r.IntN(4)], []uint32{0, 0, 0, 0, 2}[r.IntN(5)])
	s.MaxRuntimeS = []int64{0, 0, 60, 600, hourS}[r.IntN(5)]
	s.Env = map[string]string{model.GraceSignalEnv: []string{"TERM@30s", "TERM@5m"}[r.IntN(2)]}
	return s
}

func TestTheStartOfAPromiseNeverMovesLater(t *testing.T) {
	promises, claims := 0, 0
	for seed := range uint64(36) {
		r, l := rand.New(rand.NewPCG(seed, 0)), yielding(t, 4, 4, 2)
		l.check = seed == 12
		l.ok(configured("fair_turns", int64(seed%2)))
		if seed%3 == 0 {
			l.ok(&command.QuotaSet{User: model.EveryUser, Devices: 4})
		}
		p := pace{stepMS: hourMS, fillers: seed >= 12}
		if seed >= 24 {
			p.stepMS = 5 * minuteMS
		}
		shown := map[uint64]int64{}
		for range 300 {
			l.step(r, p)
			v := l.m.View()
			for number, atMS := range shown {
				j, nowMS := v.Job(number), v.NowMS()
				if j.State == model.JobQueued {
					nowMS = l.expectedStart(j)
				}
				if nowMS > atMS || nowMS == 0 {
					t.Fatalf("seed %d: the start of job %d has moved from %d to %d", seed, number, atMS, nowMS)
				}
				shown[number] = nowMS
				if j.State != model.JobQueued {
					delete(shown, number)
				} else if j.Preempts != nil {
					claims++
				}
			}
			if p := v.Reservation(); p != nil && !p.Tentative && shown[p.Job] == 0 {
				shown[p.Job] = l.expectedStart(v.Job(p.Job))
				promises++
			}
		}
	}
	if promises < 300 || claims < 20 {
		t.Errorf("only %d promises were made, and %d states had a claim after one", promises, claims)
	}
}

// pace describes a random stream. With short steps, many jobs end in the last minutes before a promised start.
type pace struct {
	stepMS  int64 // the longest time between two entries
	fillers bool
}

// step submits a job or ends one on one host, before the next time limit, end of a grace time or sweep.
func (l *log) step(r *rand.Rand, p pace) {
	v := l.m.View()
	var first *model.Job
	leftMS := r.Int64N(p.stepMS)
	for _, j := range v.Active() {
		byMS := v.Device(j.Devices[0]).FreeByMS
		if ms := byMS - scheduler.EndAllowanceMS - v.UptimeMS(); ms < leftMS && (byMS != 0 || j.KillRequested) {
			first, leftMS = j, ms
		}
	}
	if dueMS, ok := v.SweepAtMS(); ok && dueMS-v.UptimeMS() <= leftMS {
		l.advanceMS(max(dueMS-v.UptimeMS(), 0))
		l.ok(&command.Sweep{})
	} else {
		l.advanceMS(max(leftMS, 0))
		if first != nil {
			l.ok(exited(first, "i1", 0))
		} else if active := v.Active(); len(active) > 0 && r.IntN(3) == 0 {
			l.ok(exited(active[r.IntN(len(active))], "i1", 0))
		} else if p.fillers && r.IntN(2) == 0 {
			l.queued(randomFiller(r))
		} else {
			s := randomJob(r)
			s.MaxRuntimeS = 1 + s.MaxRuntimeS*p.stepMS/hourMS
			l.queued(s)
		}
	}
	for _, j := range l.m.View().Active() {
		if j.State == model.JobAssigned {
			l.ok(started(j, "i1"))
		}
	}
}

func TestAPromiseDoesNotMoveToASetWhoseBackgroundWorkStopsTooLate(t *testing.T) {
	l := yielding(t, 2, 2)
	first := l.running(l.queued(gpus(2, 0, hourS)))
	other := l.running(l.queued(gpus(1, 0, 2*hourS)))
	large := l.queued(gpus(2, 0, hourS))
	want := l.expectedStart(large)
	l.advanceMS(55 * minuteMS)
	l.running(l.queued(filler(1, 0)))
	l.ok(exited(other, "i1", 0))
	l.wantPromise(large)
	if got := l.expectedStart(large); got != want {
		t.Errorf("the start has moved from %d to %d", want, got)
	}
	l.advanceMS(5 * minuteMS)
	l.ok(exited(first, "i1", 0))
	l.wantJob(large.Number, model.JobAssigned)
}

func TestOrdinaryJobsChooseAsIfThereWereNoBackgroundWork(t *testing.T) {
	// h0 is fuller than h1, and its other GPU has a preemptible job. At a later level, no job waits beside h1.
	prepare := func() *log {
		l := beganAt(t, levelTakeIdle-1)
		for _, host := range []string{"h0", "h1"} {
			r := withGPUs(host, 2)
			r.Protocol = model.ProtocolRequeue
			l.ok(r)
		}
		l.running(l.queued(pinned("h0:g0")))
		l.occupy("h0:g1")
		return l
	}
	l := prepare()
	j := l.queued(gpus(1, 0, 0))
	l.wantClaim(j, "h0:g1")
	l.queued(pinned("h1:g0")) // now h1 is as good
	if got := l.job(j.Number).Device(); got != "h1:g1" {
		t.Errorf("the job is on %q, want the free device of an equal host", got)
	}

	noWait, hurried, patient := gpus(1, 0, 0), gpus(1, 0, 0), gpus(1, 0, 0)
	noWait.NoWait, hurried.StartWithinMS, patient.StartWithinMS = true, minuteMS, hourMS
	for _, s := range []model.JobSpec{noWait, hurried} {
		if j := prepare().queued(s); j.Host != "h1" {
			t.Errorf("a job that cannot wait is on %q", j.Host)
		}
	}
	l = prepare()
	l.wantClaim(l.queued(patient), "h0:g1")

	l = yielding(t, 2, 2)
	l.occupy("h0:g0")
	if j := l.queued(gpus(2, 0, 0)); j.Host != "h1" {
		t.Errorf("among equal hosts, the job is on %q and claims %v", j.Host, j.Claim)
	}
}

func TestALargeJobGetsTheReservationByItsSubmitUnlessItIsOneOfMany(t *testing.T) {
	l := yielding(t, 4, 4)
	busy := []*model.Job{l.running(l.queued(gpus(4, 0, 0))), l.running(l.queued(gpus(4, 0, 0)))}
	first := l.queued(submittedBy("cid", gpus(4, 0, 0)))
	large, looped := l.queued(gpus(3, 0, 0)), l.queued(gpus(3, 0, 0))
	l.advanceMS(minuteMS)
	half, later := l.queued(submittedBy("ben", gpus(2, 0, 0))), l.queued(submittedBy("dan", gpus(4, 0, 0)))
	if !large.Large || looped.Large || half.Large || !later.Large {
		t.Errorf("large: %v %v %v %v", large.Large, looped.Large, half.Large, later.Large)
	}
	l.ok(exited(busy[0], "i1", 0))
	l.wantJob(first.Number, model.JobAssigned)
	l.wantPromise(large) // although its owner holds four devices, and the others none

	for i := range manyJobs + 1 {
		l.advanceMS(batchMS)
		if j := l.queued(submittedBy("eve", gpus(4, 0, 0))); j.Large != (i < manyJobs) {
			t.Errorf("job %d of a slow flood is large: %v", i+1, j.Large)
		}
	}
}

func TestTheHostsOfAJobAreHandedOverTogether(t *testing.T) {
	prepare := func() (l *log, ranks []*model.Job, wide, small *model.Job) {
		l = yielding(t, 2, 2, 4)
		l.running(l.queued(gpus(4, 0, 0)))
		ranks = l.runningRanks(gpus(2, 2, 0))
		l.queued(submittedBy("cid", gpus(4, 0, 0))) // it has the reservation
		wide = l.queued(gpus(2, 2, 0))
		l.advanceMS(minuteMS)
		small = l.queued(submittedBy("ben", gpus(1, 0, 0)))
		l.ok(exited(ranks[0], "i1", 0))
		if reasons := l.m.View().WaitingAt(small.Number, 0); len(reasons) == 0 || !strings.Contains(reasons[0].Message, "within seconds") {
			t.Fatalf("the small job waits because %+v", reasons)
		}
		return l, ranks, wide, small
	}
	l, ranks, wide, _ := prepare()
	l.ok(exited(ranks[1], "i1", 0))
	l.wantJob(wide.Number, model.JobAssigned)

	l, _, _, small := prepare()
	dueMS, _ := l.m.View().SweepAtMS()
	l.advanceMS(dueMS - l.m.View().UptimeMS())
	l.ok(&command.Sweep{})
	l.wantJob(small.Number, model.JobAssigned)
}

func TestAPriorityAboveTheLimitOrdersOnlyTheJobsOfItsOwner(t *testing.T) {
	for _, c := range []struct {
		limit int64
		role  model.Role
		ahead bool
	}{{model.MaxPriority, model.RoleClient, true}, {0, model.RoleClient, false}, {0, model.RoleAdmin, true}} {
		l := yielding(t, 1)
		l.ok(configured("max_priority", c.limit))
		holder := l.running(l.queued(submittedBy("cid", gpus(1, 0, 0))))
		other := l.queued(submittedBy("ben", gpus(1, 0, 0)))
		l.advanceMS(minuteMS)
		l.queued(gpus(1, 0, 0))
		raw, err := command.Command{Caller: command.Caller{Role: c.role}, Body: submit(withPriority(gpus(1, 0, 0), 10))}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		urgent := l.apply(raw)[0].Jobs[0]
		if why := fmt.Sprint(l.m.View().WaitingAt(other.Number, 0)); strings.Contains(why, "ann's job "+urgent.ID()+" has priority 10") != c.ahead {
			t.Errorf("%+v: the other job waits because %s", c, why)
		}
		l.ok(exited(holder, "i1", 0))
		if !c.ahead {
			l.ok(exited(l.running(l.wantJob(other.Number, model.JobAssigned)), "i1", 0))
		}
		l.wantJob(urgent.Number, model.JobAssigned)
	}
	l := yielding(t, 1)
	l.ok(configured("max_priority", 0))
	l.refused(command.SettingRefused, configured("fair_turns", 0))
}

// Ann's sweep fills the host. Whatever she queues behind it, Bob waits only for the running members.
func TestAJobBehindItsOwnersSweepDelaysNoOtherUser(t *testing.T) {
	const members = 48
	// membersBefore returns how many members start before Bob's job.
	membersBefore := func(t *testing.T, level, memberGPUs uint32, last []model.JobSpec) int {
		l := beganAt(t, level)
		l.addGPUs("h0", 4)
		sweep := seeds(members)
		sweep.Jobs[0].Selector, sweep.Jobs[0].Count = "vram", memberGPUs
		l.ok(sweep)
		for _, s := range last {
			l.advanceMS(2 * minuteMS)
			l.queued(s)
		}
		l.advanceMS(2 * minuteMS)
		bobs := l.queued(submittedBy("bob", gpus(4, 0, 0)))
		ended := 0
		for l.job(bobs.Number).State == model.JobQueued {
			l.advanceMS(minuteMS)
			j := l.m.View().Active()[0]
			l.ok(exited(l.running(j), "i1", 0))
			if j.InArray() {
				ended++
			}
		}
		return ended
	}
	large := gpus(4, 0, 0)
	for name, last := range map[string][]model.JobSpec{
		"nothing": nil, "a large job": {large}, "two large jobs": {large, large}, "half a host": {gpus(2, 0, 0)},
	} {
		t.Run(name, func(t *testing.T) {
			if got := membersBefore(t, featureLevel, 1, last); got != 4 {
				t.Errorf("Bob waits for %d members, want 4", got)
			}
			// A sweep of sets has reserved the host for one more member when Bob submits his job.
			if got := membersBefore(t, featureLevel, 2, last); got != 3 {
				t.Errorf("Bob waits for %d members with two GPUs, want 3", got)
			}
		})
	}
	if got := membersBefore(t, levelOwnOrder-1, 1, []model.JobSpec{large}); got != members {
		t.Errorf("at the earlier feature level, Bob waits for %d members, want %d", got, members)
	}
}
