package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// ceilingHost adds a host with one GPU that allows a runtime; 0: any.
func (l *log) ceilingHost(host string, ceilingS int64) {
	r := register(host, "i1", spec("g0", ceilingS, "vram", "80G"))
	r.Protocol = model.ProtocolRequeue
	l.ok(r)
}

// keeping returns a job of an hour that keeps its GPU for 15 minutes.
func keeping() model.JobSpec {
	s := gpus(1, 0, hourS)
	s.KeepS = 15 * 60
	return s
}

// fail reports an error of the program of a job, and returns the hold that keeps its devices.
func (l *log) fail(j *model.Job) *model.Job {
	l.tb.Helper()
	l.ok(exited(j, "i1", 1))
	hold := l.m.View().KeptHold(l.job(j.Number))
	if hold == nil {
		l.tb.Fatalf("nothing is kept: %+v", l.job(j.Number))
	}
	return hold
}

// repeat submits a job in place of the failed one of a hold.
func (l *log) repeat(hold *model.Job, s model.JobSpec) *model.Job {
	l.tb.Helper()
	return l.ok(&command.JobEnqueue{Jobs: []model.JobSpec{s}, Repeats: hold.HeldAfter}).Jobs[0]
}

// takeOver repeats the failed job of a hold, and returns the new job when it has the devices.
func (l *log) takeOver(hold *model.Job) *model.Job {
	l.tb.Helper()
	j := l.repeat(hold, keeping())
	l.ok(endedAs(hold, model.EndKilled))
	return l.wantJob(j.Number, model.JobAssigned)
}

// waitingHold returns a hold that waits for a job inside the failed one.
func (l *log) waitingHold() *model.Job {
	l.tb.Helper()
	j := l.running(l.queued(keeping()))
	l.running(l.queued(model.JobSpec{Of: j.Number, Command: []string{"true"}, Submitter: "ann"}))
	return l.wantJob(l.fail(j).Number, model.JobQueued)
}

func TestAnExitAfterTheGraceSignalKeepsNoDevices(t *testing.T) {
	l := preemptHosts(t, "a")
	j := l.running(l.queued(keeping()))
	l.ok(afterSignal(j, 1))
	if !l.device(j.Devices[0]).Free() {
		t.Errorf("%+v", l.job(j.Number))
	}
}

func TestAHoldContinuesIfTheRepetitionCannotTakeItOver(t *testing.T) {
	for name, set := range map[string]func(s *model.JobSpec, other uint64){
		"preemptible":       func(s *model.JobSpec, _ uint64) { s.Preemptible = true },
		"at a gate":         func(s *model.JobSpec, other uint64) { s.After = []model.Dependency{{Job: other}} },
		"above the ceiling": func(s *model.JobSpec, _ uint64) { s.MaxRuntimeS = 3 * hourS },
	} {
		t.Run(name, func(t *testing.T) {
			l := preemptHosts(t)
			l.ceilingHost("a", 2*hourS)
			l.ceilingHost("b", 0)
			other := l.queued(pinned("b:g0"))
			hold, s := l.fail(l.queued(keeping())), gpus(1, 0, hourS)
			set(&s, other.Number)
			l.wantClaim(l.repeat(hold, s))
			if l.job(hold.Number).KillRequested {
				t.Error("the hold was ended")
			}
		})
	}
}

func TestTheTimeWithoutALeaderCountsAgainstTheLimitOfAFailedJob(t *testing.T) {
	l := preemptHosts(t, "a")
	j := l.running(l.queued(keeping()))
	l.term++
	l.ok(&command.EpochBegin{Node: "c2", WallMS: l.m.View().NowMS() + 40*minuteMS})
	if got := l.takeOver(l.fail(j)).MaxRuntimeS; got != 20*60 {
		t.Errorf("the new job can run for %d s", got)
	}
}

func TestLateStartsDoNotMoveTheEndOfKeptDevices(t *testing.T) {
	l := preemptHosts(t, "a")
	j := l.running(l.queued(keeping()))
	freeByMS := l.device(j.Devices[0]).FreeByMS
	hold := l.fail(j)
	l.advanceMS(minuteMS)
	l.running(hold)
	if l.device(j.Devices[0]).FreeByMS != freeByMS {
		t.Errorf("want it free by %d: %+v", freeByMS, l.device(j.Devices[0]))
	}
	next := l.takeOver(hold)
	l.advanceMS(minuteMS)
	if second := l.fail(l.running(next)); second.EndByMS != hold.EndByMS {
		t.Errorf("the second hold ends by %d, and the first by %d", second.EndByMS, hold.EndByMS)
	}
}

func TestAHoldWaitsForItsDevicesOnlyUntilTheLimitOfTheFailedJob(t *testing.T) {
	l := preemptHosts(t, "a")
	hold := l.waitingHold()
	l.advanceMS(hourMS)
	l.ok(&command.Sweep{})
	if hold = l.job(hold.Number); hold.End != model.EndNoDevice {
		t.Errorf("%+v", hold)
	}
}

func TestARestoreOfALostClusterDeletesAHoldThatWaitsForKeptDevices(t *testing.T) {
	l := preemptHosts(t, "a")
	hold := l.waitingHold()
	if hold = l.elsewhere(l.backup(), true).job(hold.Number); hold != nil {
		t.Errorf("%+v", hold)
	}
}

func TestCorrectionsOfAProgramMakeNoDeviceSuspect(t *testing.T) {
	l := preemptHosts(t, "a")
	hold := l.fail(l.running(l.queued(keeping())))
	for range suspectAfter {
		hold = l.fail(l.running(l.takeOver(hold)))
	}
	if d := l.device(hold.Devices[0]); d.Suspect != "" || len(d.QuickFailures) != 1 {
		t.Errorf("%+v", d)
	}
}

func TestAUserHasAtMostTwoKeptHolds(t *testing.T) {
	for level, kept := range map[uint32]bool{command.LevelRequeue: true, featureLevel: false} {
		l := beganAt(t, level)
		for _, host := range []string{"a", "b", "c", "d", "e"} {
			l.ceilingHost(host, 0)
		}
		first := l.fail(l.queued(keeping()))
		l.fail(l.queued(keeping()))
		third := l.queued(keeping())
		l.ok(exited(third, "i1", 1))
		if third = l.job(third.Number); (third.KeptBy != 0) != kept || (third.NotKept == "") != kept {
			t.Errorf("at level %d: %+v", level, third)
		}
		l.fail(l.queued(submittedBy("bob", keeping())))
		l.fail(l.takeOver(first))
	}
}

func TestAnExpectedStartUsesTheEndOfAKeptHold(t *testing.T) {
	for _, limitS := range []int64{0, hourS} {
		l := preemptHosts(t)
		l.ceilingHost("a", 0)
		s := keeping()
		s.MaxRuntimeS = limitS
		hold := l.fail(l.queued(s))
		if got, want := l.startAfterMS(l.queued(submittedBy("bob", gpus(1, 0, 60)))), occupationMS(hold); got != want {
			t.Errorf("after a job with a limit of %d s, the next starts after %d ms, want %d", limitS, got, want)
		}
	}
}
