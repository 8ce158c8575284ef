package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestADrainDoesWhatItsPreviewSays(t *testing.T) {
	alone := func(s model.JobSpec) func(*testing.T) (*log, *model.Job) {
		return func(t *testing.T) (*log, *model.Job) {
			l := workHosts(t, "a", "b")
			ranks := l.runningRanks(s)
			return l, ranks[len(ranks)-1]
		}
	}
	besideAnotherHost := func(s model.JobSpec) func(*testing.T) (*log, *model.Job) {
		return func(t *testing.T) (*log, *model.Job) {
			l := twoGPUs(t)
			j := l.serving(llm(s))
			far := register("far", "i1", spec("gpu0", 0, "vram", "24G"))
			far.Protocol = model.ProtocolServices
			l.ok(far)
			return l, j
		}
	}
	withInput := retried(selecting("vram"), 1)
	withInput.Stdio = model.StdioPipe
	for name, c := range map[string]struct {
		start func(*testing.T) (*log, *model.Job)
		when  model.DrainStop
		then  model.DrainOutcome
	}{
		"ordinary":               {alone(selecting("vram")), model.StopsAtDeadline, model.DrainEnds},
		"requeue":                {alone(requeueing(0)), model.StopsAtDeadline, model.DrainRequeues},
		"retries":                {alone(retried(selecting("vram"), 1)), model.StopsAtDeadline, model.DrainRequeues},
		"retries with input":     {alone(withInput), model.StopsAtDeadline, model.DrainEnds},
		"multi-node":             {alone(requeueing(2)), model.StopsAtDeadline, model.DrainRequeues},
		"preemptible":            {alone(inBackground(selecting("vram"))), model.StopsNow, model.DrainRequeues},
		"preemptible multi-node": {alone(inBackground(gpus(1, 2, 3600))), model.StopsNow, model.DrainRequeues},
		"hold":                   {alone(holdOf("a:gpu0", 3600)), model.StopsAtDeadline, model.DrainEnds},
		"inside a hold": {func(t *testing.T) (*log, *model.Job) {
			l, hold := alone(holdOf("a:gpu0", 3600))(t)
			return l, l.running(l.queued(inside(hold)))
		}, model.StopsAtDeadline, model.DrainEnds},
		"hold of a failed service": {func(t *testing.T) (*log, *model.Job) {
			l, _ := mistyped(t)
			return l, l.m.View().HoldOf(l.m.View().Service("llm"))
		}, model.StopsNow, model.DrainEnds},
		"only a service": {func(t *testing.T) (*log, *model.Job) {
			l := twoGPUs(t)
			return l, l.serving(llm(selecting("vram")))
		}, model.StopsNow, model.DrainStaysDown},
		"a service that can move":        {besideAnotherHost(selecting("vram")), model.StopsNow, model.DrainRestarts},
		"a service with a pinned device": {besideAnotherHost(pinned("box:gpu0")), model.StopsNow, model.DrainStaysDown},
		"a service with a selector":      {besideAnotherHost(selecting("vram>=80G")), model.StopsNow, model.DrainStaysDown},
		"a service beside a job": {func(t *testing.T) (*log, *model.Job) {
			l := twoGPUs(t)
			l.running(l.queued(selecting("vram")))
			return l, l.serving(llm(selecting("vram")))
		}, model.StopsToMove, model.DrainStaysDown},
	} {
		t.Run(name, func(t *testing.T) {
			l, j := c.start(t)
			if got, want := l.m.View().DrainEffect(j), (model.DrainEffect{When: c.when, Then: c.then}); got != want {
				t.Fatalf("the preview is %v, want %v", got, want)
			}
			stopped := func() bool { return l.job(j.Number).KillRequested || l.job(j.Number).State.Terminal() }
			l.ok(&command.HostDrain{Host: j.Host, DeadlineMS: new(int64(10 * secondMS))})
			if want := c.when == model.StopsNow; stopped() != want {
				t.Fatalf("stopped before the deadline: %t, want %t", stopped(), want)
			}
			l.advanceMS(10 * secondMS)
			l.ok(&command.Sweep{})
			if !stopped() {
				t.Fatal("the job continues after the deadline")
			}
			if j = l.job(j.Number); j.State.Active() {
				if got, want := l.m.View().DrainEffect(j), (model.DrainEffect{When: model.StopsAlready, Then: c.then}); got != want {
					t.Errorf("the effect on the stopped job is %v, want %v", got, want)
				}
			}
			for _, rank := range l.m.View().Ranks(j) {
				if rank.State.Active() {
					l.ok(endedAs(rank, rank.KillCause.End()))
				}
			}
			got := model.DrainEnds
			if s := l.m.View().Service("llm"); j.Serves != nil && s.Job != j.Number && s.State.HasJob() {
				got = model.DrainRestarts
				if l.job(s.Job).State == model.JobQueued {
					got = model.DrainStaysDown
				}
			} else if !l.job(j.Number).State.Terminal() {
				got = model.DrainRequeues
			}
			if got != c.then {
				t.Errorf("the job %s, but the preview said that it %s", got, c.then)
			}
		})
	}
}

func TestTheEarliestDeadlineOnAnyHostOfAJobApplies(t *testing.T) {
	l := workHosts(t, "a", "b", "c")
	ranks := l.runningRanks(gpus(1, 3, 3600))
	if rank := l.m.View().DrainedRank(ranks[0]); rank != nil {
		t.Fatalf("rank %d is drained without a drain", rank.Rank)
	}
	for _, step := range []struct {
		rank       int
		deadlineMS *int64
		want       uint32
	}{{1, nil, 1}, {2, new(int64(hourMS)), 2}, {0, new(int64(2 * hourMS)), 2}, {1, new(int64(minuteMS)), 1}} {
		l.ok(&command.HostDrain{Host: ranks[step.rank].Host, DeadlineMS: step.deadlineMS})
		if got := l.m.View().DrainedRank(ranks[0]); got == nil || got.Rank != step.want {
			t.Fatalf("after the drain of rank %d: %+v, want rank %d", step.rank, got, step.want)
		}
	}
}

func TestNoJobContinuesOnAHostThatShutsDown(t *testing.T) {
	l := workHosts(t, "a")
	j := l.running(l.queued(selecting("vram")))
	l.ok(&command.HostDrain{Host: j.Host, Shutdown: true})
	if got := l.m.View().DrainEffect(l.job(j.Number)).When; got != model.StopsNow {
		t.Errorf("the job stops %v, want %v", got, model.StopsNow)
	}
}
