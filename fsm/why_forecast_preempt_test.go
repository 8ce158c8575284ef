package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// yielding returns a new cluster whose hosts h0, h1, … have these numbers of GPUs, and can stop jobs, after 10 minutes.
func yielding(t *testing.T, sizes ...int) *log {
	l := began(t)
	l.ok(configured("preempt_after_ms", 10*minuteMS))
	for i, n := range sizes {
		r := withGPUs(fmt.Sprint("h", i), n)
		r.Protocol = model.ProtocolRequeue
		l.ok(r)
	}
	return l
}

// filler returns a preemptible job of bob without a time limit, and with a grace time of 2 minutes.
func filler(devices, hosts uint32) model.JobSpec {
	s := gpus(devices, hosts, 0)
	s.Submitter, s.Preemptible, s.Env = "bob", true, map[string]string{model.GraceSignalEnv: "USR1@2m"}
	return s
}

const fillerStopMS = 2*minuteMS + scheduler.EndAllowanceMS

func TestAJobBehindBackgroundWorkHasAKnownStart(t *testing.T) {
	l := yielding(t, 2)
	l.advanceMS(hourMS)
	victim := l.running(l.queued(filler(1, 0)))
	l.advanceMS(4 * minuteMS)
	l.ok(&command.Sweep{})
	v := l.m.View()
	startMS := v.NowMS() + 6*minuteMS + fillerStopMS

	e, _ := v.Explain(gpus(2, 0, 3600), v.NowMS())
	wantCodes(t, e.Reasons, WaitClaim)
	if e.Start.AtMS != startMS || !strings.Contains(e.Reasons[0].Message, victim.ID()) {
		t.Errorf("before the submit: %+v, %+v", e.Start, e.Reasons)
	}
	if got := e.Devices[1]; got.Job != victim.Number || got.LatestEndMS != startMS {
		t.Errorf("the device of the victim: %+v", got)
	}
	if e, _ = v.Explain(filler(1, 0), v.NowMS()); e.Reasons != nil || e.Start.AtMS != v.NowMS() {
		t.Errorf("a preemptible job gets the free device at once: %+v", e)
	}

	claimant, behind, idle := l.queued(gpus(2, 0, 3600)), l.queued(gpus(1, 0, 60)), l.queued(filler(1, 0))
	w := l.waiting(claimant.Number)
	wantCodes(t, w.reasons, WaitClaim)
	if w.start.AtMS != startMS || w.start.After != victim.Number {
		t.Errorf("the claimant: %+v", w)
	}
	if stop := l.m.View().Forecast(v.NowMS(), nil).StopOf(victim); stop != (Stop{startMS, claimant.Number}) {
		t.Errorf("the victim: %+v", stop)
	}
	w = l.waiting(behind.Number)
	wantCodes(t, w.reasons, WaitClaimed)
	if w.start.AtMS != startMS+scheduler.OccupationMS(3600) || !strings.Contains(w.reasons[0].Message, claimant.ID()) {
		t.Errorf("the job behind: %+v", w)
	}
	w = l.waiting(idle.Number)
	wantCodes(t, w.reasons, WaitPreemptible, WaitClaimed, WaitBehind)
	if strings.Contains(w.reasons[2].Message, "turns") {
		t.Errorf("turns do not decide between ordinary and preemptible jobs: %+v", w)
	}
}

// TestTheForecastWithPreemptionComesTrue lets all jobs run until their limits, and all victims use their whole
// time.
func TestTheForecastWithPreemptionComesTrue(t *testing.T) {
	preemptions := 0
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		l := yielding(t, 2, 3)
		l.check = false
		ends := map[uint64]int64{} // by lease
		starts := map[uint64]int64{}
		react := func() {
			v := l.m.View()
			for _, j := range v.Active() {
				if j.State == model.JobAssigned {
					start := started(j, "i1")
					start.MasterAddress, start.MasterPort = "10.0.0.1", 29500
					l.ok(start)
					ends[j.Lease] = v.NowMS() + scheduler.OccupationMS(j.MaxRuntimeS)
					if starts[j.Number] == 0 {
						starts[j.Number] = v.NowMS()
					}
				}
				if j.KillRequested && ends[j.Lease] > v.NowMS()+fillerStopMS {
					ends[j.Lease] = v.NowMS() + fillerStopMS
					preemptions++
				}
			}
		}
		for i := range 12 {
			s := gpus(1+r.Uint32N(3), 0, 0)
			if i < 3 || r.IntN(3) == 0 {
				s = filler(1+r.Uint32N(2), 1+r.Uint32N(5)/4)
			}
			s.MaxRuntimeS = 600 + r.Int64N(7200)
			if s.Preemptible {
				s.MaxRuntimeS += 100_000
			}
			l.advanceMS(1 + r.Int64N(secondMS))
			l.ok(submit(s))
			react()
		}
		v := l.m.View()
		forecast, queued := v.Forecast(v.NowMS(), nil), slices.Collect(v.AllQueued())
		for ; len(v.Active()) > 0; v = l.m.View() {
			first := slices.MinFunc(v.Active(), func(a, b *model.Job) int {
				return slices.Compare([]int64{ends[a.Lease], int64(a.Number)}, []int64{ends[b.Lease], int64(b.Number)})
			})
			var next any = exited(first, "i1", 0)
			if first.KillRequested {
				next = afterSignal(first, 0)
			}
			inMS := ends[first.Lease] - v.NowMS()
			if due, ok := v.SweepAtMS(); ok && due-v.UptimeMS() <= inMS {
				next, inMS = &command.Sweep{}, due-v.UptimeMS()
			}
			l.advanceMS(inMS)
			l.ok(next)
			react()
		}
		for _, j := range queued {
			if want := forecast.StartOf(j).AtMS; starts[j.Number] != want {
				t.Errorf("seed %d: job %d (preemptible: %v) started %d ms after its expected start", seed, j.Number, j.Preemptible, starts[j.Number]-want)
			}
		}
	}
	if preemptions < 30 {
		t.Errorf("only %d jobs were preempted", preemptions)
	}
}

func TestAnIdleJobEndsForAClaimButNotForBackgroundWork(t *testing.T) {
	l := yielding(t, 2)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "idle_after_ms", Value: hourMS}}})
	hold := l.heldFor("h0:g0")
	l.running(l.queued(filler(1, 0)))
	l.notified(hold)
	l.queued(filler(1, 0))
	l.wantEnded(l.reportIdle(2*hourMS, hold))
	l.queued(gpus(2, 0, 600))
	l.wantEnded(l.reportIdle(2*hourMS, hold), hold)
}

func TestUsageSeparatesBackgroundWork(t *testing.T) {
	l := yielding(t, 2)
	own := gpus(2, 0, 0)
	own.Submitter = "bob"
	first := l.running(l.queued(own))
	victim := l.queued(filler(2, 0))
	l.advanceMS(hourMS)
	l.ok(exited(first, "i1", 0))
	victim = l.running(l.job(victim.Number))
	l.advanceMS(2 * hourMS)
	claimant := l.queued(gpus(1, 0, 0))
	l.ok(afterSignal(victim, 0))
	l.ok(exited(l.running(l.job(claimant.Number)), "i1", 0))
	victim = l.running(l.job(victim.Number))
	l.advanceMS(hourMS)
	l.queued(gpus(1, 0, 0))
	l.ok(exited(victim, "i1", 0)) // it has finished before the signal

	rows, _ := l.m.View().Usage(model.UsageByUser, 0, l.m.View().NowMS())
	u := rows[0]
	if u.Name != "bob" || u.DeviceMS != 8*hourMS || u.BackgroundMS != 6*hourMS || u.Preemptions != 1 || u.Jobs() != 2 || u.BackgroundJobs != 1 || u.Wait(95) != 0 {
		t.Errorf("%+v", u)
	}
}

func TestAStartIsExpectedAfterTheJobThatBlocksTheClaim(t *testing.T) {
	l := preemptHosts(t, "a")
	blocker := l.queued(forS(pinned("a:g0"), 2*hourS))
	l.occupy("a:g1")
	j := l.queued(gpus(2, 0, 0))
	if start := l.m.View().Forecast(l.nowMS(), nil).StartOf(j); start.After != blocker.Number {
		t.Errorf("%+v", start)
	}
}
