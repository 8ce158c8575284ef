package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func withSetup(s model.JobSpec) model.JobSpec {
	s.Setup = "pip install -e ."
	return withBundle(s, "a")
}

// setupLog returns a log with a host that builds environments, and its GPUs box:gpu0 and box:gpu1.
func setupLog(t *testing.T) *log {
	l := began(t)
	r := register("box", "i1", spec("gpu0", 0, "vram", "80G", "pool", "a"), spec("gpu1", 0, "vram", "80G", "pool", "a"))
	r.Protocol = model.ProtocolSetup
	l.ok(r)
	return l
}

func setupFails(j *model.Job) *command.JobFinish {
	b := exited(j, "i1", 1)
	b.SetupFailed = true
	return b
}

func TestAJobWithASetupWaitsForAHostThatBuilds(t *testing.T) {
	l := began(t)
	l.bundleHost("old", model.ProtocolSetup-1)
	// With BundleUnsupported, rc would try to copy the files instead.
	l.refused(command.NoMatchingDevice, submit(withSetup(pinned("old:gpu0"))))
	j := l.wantJob(l.queued(withSetup(selecting("vram"))).Number, model.JobQueued)
	if r := l.m.View().WaitingAt(j.Number, 0); len(r) != 1 || r[0].Code != WaitHostOutdated || !strings.Contains(r[0].Message, "setup commands") {
		t.Errorf("reasons %+v", r)
	}
	l.bundleHost("new", model.ProtocolSetup)
	if j = l.wantJob(j.Number, model.JobAssigned); j.Host != "new" {
		t.Errorf("it is on %s", j.Host)
	}
}

func TestAFailedSetupUsesNoRetry(t *testing.T) {
	l := setupLog(t)
	s := withSetup(selecting("vram"))
	s.Retries = 1
	j := l.running(l.queued(s))
	b := setupFails(j)
	b.Origin, b.Reason = model.OriginHost, "the disk is full"
	l.ok(b)
	j = l.wantJob(j.Number, model.JobFailed)
	if want := "set-up failed with exit code 1: the disk is full"; !j.SetupFailed || j.Attempt != 0 || !strings.HasPrefix(j.EndText(), want) {
		t.Errorf("attempt %d ended as %q, want %q", j.Attempt, j.EndText(), want)
	}
}

func TestAProgramThatCannotStartAfterASetupBlamesNoDevice(t *testing.T) {
	for code, blames := range map[int32]bool{1: true, 126: false, 127: false} {
		l := setupLog(t)
		for range suspectAfter {
			l.ok(exited(l.running(l.queued(withSetup(pinned("box:gpu0")))), "i1", code))
		}
		if got := l.device("box:gpu0").Suspect; (got != "") != blames {
			t.Errorf("after exit code %d, the device is suspect as %q", code, got)
		}
	}
}

func TestAStopDuringTheBuildIsNoFailedSetup(t *testing.T) {
	l := setupLog(t)
	s := withSetup(selecting("vram"))
	s.Rebuild = true
	j := l.running(l.queued(s))
	l.ok(requeueOf(j))
	b := setupFails(j)
	b.Warned = true
	l.ok(b)
	if j = l.wantJob(j.Number, model.JobAssigned); j.SetupFailed || j.Attempt != 1 || j.Setup != s.Setup || !j.Rebuild {
		t.Errorf("%+v", j)
	}

	l.ok(&command.JobKill{Job: l.running(j).Number, Admin: true})
	b.JobRef = ref(j)
	l.ok(b)
	if l.wantJob(j.Number, model.JobKilled).SetupFailed {
		t.Error("a kill counts as a failed set-up")
	}
}

func TestAMemberThatMayStillBuildDoesNotShowThatItsArrayWorks(t *testing.T) {
	const other, bad = "box:gpu0", "box:gpu1"
	for _, succeeds := range []bool{false, true} {
		l := setupLog(t)
		b := seeds(10)
		b.Jobs[0] = withSetup(b.Jobs[0])
		l.ok(b)
		j := l.runningOn(other)
		l.advanceMS(10 * minuteMS)
		if succeeds {
			l.ok(exited(j, "i1", 0))
		}
		for range suspectAfter {
			failsAfter(l, bad, secondMS)
		}
		if got := l.device(bad).Suspect; (got != "") != succeeds {
			t.Errorf("another member has succeeded: %t; suspect as %q", succeeds, got)
		}
	}
}
