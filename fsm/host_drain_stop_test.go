package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func withSignal(s model.JobSpec) model.JobSpec {
	s.Env = map[string]string{model.GraceSignalEnv: "USR1@1m"}
	return s
}

func drainNow(host string) *command.HostDrain {
	return &command.HostDrain{Host: host, DeadlineMS: new(int64)}
}

// runningRanks starts a job on all its hosts.
func (l *log) runningRanks(s model.JobSpec) (ranks []*model.Job) {
	first := l.queued(s)
	for _, j := range l.m.View().Ranks(first) {
		ranks = append(ranks, l.running(j))
	}
	return ranks
}

func (l *log) wantEnd(j *model.Job, state model.JobState, end model.EndKind, text string) *model.Job {
	l.tb.Helper()
	if j = l.wantJob(j.Number, state); j.End != end || !strings.Contains(j.EndText(), text) {
		l.tb.Fatalf("job %d has ended as %s (%s), want %s (%s)", j.Number, j.End, j.EndText(), end, text)
	}
	return j
}

func TestADrainPreemptsBackgroundWorkOnAllItsHosts(t *testing.T) {
	l := requeueHosts(t, "a", "b", "c")
	ranks := l.runningRanks(inBackground(gpus(1, 2, 3600)))
	host := ranks[1].Host
	l.ok(&command.HostDrain{Host: host, Shutdown: true})
	if l.job(ranks[1].Number).KillRequested {
		t.Fatal("a host that goes down stops its jobs itself")
	}
	l.ok(&command.HostDrain{Host: host})
	for _, j := range ranks {
		l.ok(afterSignal(j, 0))
	}
	for _, j := range ranks {
		if j = l.wantReturns(j, 0, 0); j.Preemptions != 1 || j.State != model.JobAssigned || j.Host == host {
			t.Errorf("job %d is %s on %q after %d preemptions", j.Number, j.State, j.Host, j.Preemptions)
		}
	}
}

func TestAtTheDeadlineOfADrainJobsReturnIfTheyCan(t *testing.T) {
	for name, s := range map[string]model.JobSpec{"requeue": requeueing(0), "retries": retried(selecting("vram"), 1)} {
		t.Run(name, func(t *testing.T) {
			l := requeueHosts(t, "a", "b")
			j := l.running(l.queued(s))
			l.ok(&command.HostDrain{Host: j.Host})
			if l.job(j.Number).KillRequested {
				t.Fatal("the job is stopped before the deadline")
			}
			l.ok(drainNow(j.Host))
			l.ok(afterSignal(j, 0))
			next := l.running(l.wantReturns(j, 0, 0))
			if next.Host == j.Host || next.QueuedUptimeMS != j.QueuedUptimeMS {
				t.Errorf("the job runs on %s, and has waited since %d", next.Host, next.QueuedUptimeMS)
			}

			// A program that finishes before the signal does not run again.
			l.ok(drainNow(next.Host))
			l.ok(exited(next, "i1", 0))
			l.wantJob(j.Number, model.JobSucceeded)
		})
	}
}

func TestAJobThatADrainEndsGetsItsSignalAndNeverSucceeds(t *testing.T) {
	for name, report := range map[string]func(*model.Job) *command.JobFinish{
		"it saves":       func(j *model.Job) *command.JobFinish { return afterSignal(j, 0) },
		"it fails":       func(j *model.Job) *command.JobFinish { return afterSignal(j, 1) },
		"it is too late": func(j *model.Job) *command.JobFinish { return endedAs(j, model.EndPreempted) },
	} {
		t.Run(name, func(t *testing.T) {
			l := requeueHosts(t, "a", "b")
			ranks := l.runningRanks(withSignal(gpus(1, 2, 3600)))
			l.ok(drainNow("a"))
			for _, j := range ranks {
				if !l.job(j.Number).SavesForDrain() {
					t.Fatalf("rank %d has no time to save", j.Rank)
				}
				l.ok(report(j))
				if j = l.wantEnd(j, model.JobKilled, model.EndKilled, " drained"); j.Origin != model.OriginAgent || j.CutShort {
					t.Errorf("the end is %+v", j)
				}
			}
		})
	}
}

func TestAJobThatSavesForADrainCanBeKilledOrRequeued(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	j := l.running(l.queued(withSignal(selecting("vram"))))
	l.ok(drainNow(j.Host))
	l.ok(requeueOf(j))
	l.ok(afterSignal(j, 0))
	j = l.running(l.wantReturns(j, 1, 0))
	l.ok(drainNow(j.Host))
	l.ok(&command.JobKill{Job: j.Number, By: j.Submitter})
	if l.job(j.Number).SavesForDrain() {
		t.Error("the kill waits for the grace time")
	}
}

func TestARankThatIsInterruptedAfterAnotherHasFinishedNeverSucceeds(t *testing.T) {
	for end, s := range map[model.EndKind]model.JobSpec{model.EndPreempted: inBackground(gpus(1, 3, 3600)), model.EndTimedOut: requeueing(3)} {
		t.Run(end.String(), func(t *testing.T) {
			l := requeueHosts(t, "a", "b", "c")
			ranks := l.runningRanks(s)
			child := selecting("vram")
			child.After = []model.Dependency{{Job: ranks[0].Number}}
			waiting := l.queued(child)
			l.ok(exited(ranks[2], "i1", 0))
			l.ok(&command.HostDrain{Host: ranks[0].Host})
			for _, j := range ranks[:2] {
				if j = l.job(j.Number); j.KillCause == model.KillWithRank {
					t.Errorf("rank %d is killed while it saves", j.Rank)
				}
				l.ok(afterSignal(j, 0))
				if j = l.wantEnd(j, model.JobKilled, end, "rc again j-1"); *j.ExitCode != 0 {
					t.Errorf("the exit code is %d", *j.ExitCode)
				}
			}
			l.wantEnd(waiting, model.JobKilled, model.EndDependency, "")
		})
	}
}

func TestAnExitAfterTheSignalOfTheTimeLimitIsMarked(t *testing.T) {
	l := requeueHosts(t, "a")
	l.ok(submit(selecting("vram"), selecting("vram"), selecting("vram")))
	l.ok(afterSignal(l.job(1), 0))
	l.ok(afterSignal(l.job(2), 3))
	l.ok(exited(l.job(3), "i1", 0))
	l.wantEnd(l.job(1), model.JobSucceeded, model.EndExited, "succeeded: cut short by its time limit; use --requeue")
	l.wantEnd(l.job(2), model.JobFailed, model.EndExited, "exit code 3: cut short")
	if l.job(3).CutShort {
		t.Error("a job without a signal is cut short")
	}
	if got := resultText(l.m.View().Array(1)); got != "2 succeeded (1 cut short by the time limit; use --requeue), 1 failed" {
		t.Errorf("the array has %q", got)
	}
}
