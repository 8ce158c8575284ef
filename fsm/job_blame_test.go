package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// stoppedBy is the end of a job that its host has stopped, and that has exited with 0.
func stoppedBy(j *model.Job, origin model.Origin) *command.JobFinish {
	b := exited(j, "i1", 0)
	b.End, b.Origin, b.Reason = model.EndKilled, origin, "stopped"
	return b
}

func TestAJobThatItsHostStopsIsRetried(t *testing.T) {
	for origin, attempt := range map[model.Origin]uint32{model.OriginHost: 1, model.OriginDevice: 1, model.OriginAgent: 0, model.OriginUser: 0} {
		l := sets(t)
		j := l.running(l.queued(retried(gpus(1, 0, 60), 1)))
		l.ok(stoppedBy(j, origin))
		if j = l.job(j.Number); j.Attempt != attempt || j.State == model.JobSucceeded {
			t.Errorf("origin %v: attempt %d, %v", origin, j.Attempt, j.State)
		}
	}
}

func TestAJobThatItsUserKillsDuringAShutdownIsNotRetried(t *testing.T) {
	l := sets(t)
	j := l.running(l.queued(retried(gpus(1, 0, 60), 1)))
	l.ok(&command.JobKill{Job: j.Number, Admin: true, By: "root"})
	l.ok(stoppedBy(j, model.OriginHost))
	l.wantJob(j.Number, model.JobKilled)
}

func TestAllRanksReturnWhenOneHostStopsItsJob(t *testing.T) {
	l := fourHosts(t)
	first, second := onTwoHosts(l)
	l.ok(stoppedBy(second, model.OriginHost))
	l.ok(stoppedBy(first, model.OriginUser))
	for _, j := range []*model.Job{first, second} {
		if j = l.wantJob(j.Number, model.JobAssigned); j.Attempt != 1 {
			t.Errorf("%+v", j)
		}
	}
}

func TestAnErrorOfTheHostMakesNoDeviceSuspect(t *testing.T) {
	for origin, suspect := range map[model.Origin]bool{model.OriginHost: false, model.OriginJob: true} {
		l := sets(t)
		for range suspectAfter {
			b := exited(l.running(l.queued(pinned("a:g0"))), "i1", 1)
			b.Origin = origin
			l.ok(b)
		}
		if got := l.device("a:g0").Suspect; (got != "") != suspect {
			t.Errorf("origin %v: suspect %q", origin, got)
		}
	}
}

func TestAJobKeepsWhatItHasUsed(t *testing.T) {
	l := sets(t)
	j := l.running(l.queued(pinned("a:g0")))
	b := exited(j, "i1", 0)
	b.Used = &model.Resources{GPUSamples: 2, GPUPercentSum: 151, PeakGPUBytes: 3 << 30, PeakHostBytes: 1 << 30}
	l.ok(b)
	got := l.job(j.Number).Used
	if got == nil || *got != *b.Used {
		t.Fatalf("used %+v", got)
	}
	if mean, measured := got.MeanGPUPercent(); mean != 76 || !measured {
		t.Errorf("mean %d, measured %v", mean, measured)
	}
}

func TestARetriedJobKeepsTheEndsOfItsLastAttempts(t *testing.T) {
	l := sets(t)
	j := l.queued(retried(gpus(1, 0, 60), model.MaxAttempts+1))
	for range model.MaxAttempts + 1 {
		l.ok(stoppedBy(l.running(l.job(j.Number)), model.OriginDevice))
	}
	earlier := l.job(j.Number).Earlier
	if len(earlier) != model.MaxAttempts {
		t.Fatalf("%+v", earlier)
	}
	if a := earlier[0]; a.Number != 2 || a.Origin != model.OriginDevice || a.EndReason != "stopped" || len(a.Devices) != 1 {
		t.Errorf("the oldest is %+v", a)
	}
}
