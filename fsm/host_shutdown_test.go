package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestTheDrainOfAShutdownEndsWithTheNextAgent(t *testing.T) {
	shutdown, operator := &command.HostDrain{Host: "a", Shutdown: true}, &command.HostDrain{Host: "a", By: "root"}
	for name, tt := range map[string]struct {
		drains []any
		stays  bool
	}{
		"alone":              {[]any{shutdown, shutdown}, false},
		"after an operator":  {[]any{operator, shutdown}, true},
		"before an operator": {[]any{shutdown, operator, shutdown}, true},
	} {
		l := sets(t)
		for _, drain := range tt.drains {
			l.ok(drain)
		}
		j := l.queued(pinned("a:g0"))
		l.ok(register("a", "i1", spec("g0", 0)))
		l.wantJob(j.Number, model.JobQueued)
		l.ok(register("a", "i2", spec("g0", 0)))
		if waits := l.job(j.Number).State == model.JobQueued; waits != tt.stays {
			t.Errorf("%s: the job waits: %v", name, waits)
		}
	}
}

func TestARankThatFailsBecauseAnotherHostGoesDownIsRetried(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.ok(&command.HostDrain{Host: second.Host, Shutdown: true})
	l.ok(exited(first, "i1", 1))
	l.ok(stoppedBy(second, model.OriginHost))
	for _, j := range []*model.Job{first, second} {
		if j = l.wantJob(j.Number, model.JobAssigned); j.Host == second.Host {
			t.Errorf("rank %d is on the host that goes down", j.Rank)
		}
	}
}

func shutdownHosts(t *testing.T) *log {
	l := began(t)
	l.bundleHost("a", model.ProtocolServed)
	l.bundleHost("b", model.ProtocolServed)
	return l
}

func shutDown(j *model.Job) *command.JobFinish {
	b := stoppedBy(j, model.OriginHost)
	b.Shutdown = true
	return b
}

func TestAShutdownIsTheDeadlineOfADrain(t *testing.T) {
	requeued := synced()
	requeued.Requeue, requeued.MaxRuntimeS = true, 3600
	for name, tt := range map[string]struct {
		spec             model.JobSpec
		ordered, returns bool
	}{
		"preemptible":  {inBackground(synced()), true, true},
		"requeue":      {requeued, true, true},
		"retries":      {retried(synced(), 2), true, true},
		"grace signal": {withSignal(synced()), true, false},
		"plain":        {synced(), false, false},
	} {
		for _, how := range []string{"announced", "already drained", "without a leader"} {
			t.Run(name+", "+how, func(t *testing.T) {
				l := shutdownHosts(t)
				j := l.run(l.queued(tt.spec))
				if how == "already drained" {
					l.ok(&command.HostDrain{Host: j.Host})
				}
				b := &command.HostDrain{Host: j.Host, Shutdown: true}
				if how != "without a leader" {
					if l.m.View().DrainChanges(b) {
						l.ok(b)
					}
					if got := l.job(j.Number).KillRequested; got != tt.ordered || l.m.View().DrainChanges(b) {
						t.Fatalf("the stop is ordered: %v, want %v, and no further entry", got, tt.ordered)
					}
				}
				l.ok(shutDown(j))
				if j = l.job(j.Number); j.State.Terminal() == tt.returns || j.RetriesUsed() != 0 || !j.Storing() {
					t.Errorf("the job is %s after %d retries; its host stores its results: %v", j.State, j.RetriesUsed(), j.Storing())
				}
			})
		}
	}
}

func TestAShutdownDoesNotUndoAKill(t *testing.T) {
	l := shutdownHosts(t)
	j := l.run(l.queued(inBackground(synced())))
	l.ok(&command.JobKill{Job: j.Number, By: j.Submitter})
	l.ok(&command.HostDrain{Host: j.Host, Shutdown: true})
	l.ok(shutDown(j))
	l.wantJob(j.Number, model.JobKilled)
}
