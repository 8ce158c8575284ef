package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// restoredAttempt returns a restored cluster with the hosts box and far, and a preemptible job that ran on box:gpu0 in
// the backup. later is the next lease of the lost table.
func restoredAttempt(t *testing.T) (next *log, j *model.Job, later uint64) {
	s := selecting("vram>=1G")
	s.Preemptible = true
	return restoredAttemptOf(t, s)
}

func restoredAttemptOf(t *testing.T, s model.JobSpec) (next *log, j *model.Job, later uint64) {
	l := began(t)
	l.ok(reporting("box", 0))
	j = l.running(l.queued(s))
	l.ok(reporting("far", 0))
	return l.elsewhere(l.backup(), false), j, j.Lease + 1
}

// reporting returns the registration of a host with one device, on which a lease has begun.
func reporting(host string, begun uint64, jobs ...model.JobRef) *command.AgentRegister {
	b := register(host, "i1", spec("gpu0", 0, "vram", "80G"))
	b.Protocol, b.Devices[0].Begun, b.Jobs = model.ProtocolResults, begun, jobs
	return b
}

func TestALaterAttemptReplacesThatOfTheBackup(t *testing.T) {
	preempted := func(j *model.Job) *command.JobFinish {
		b := exited(j, "i1", 143)
		b.End = model.EndPreempted
		return b
	}
	onFar := func(j *model.Job, later uint64) *command.AgentRegister {
		return reporting("far", later, model.JobRef{Job: j.Number, Lease: later})
	}
	for name, hosts := range map[string]func(j *model.Job, later uint64) []any{
		"same device": func(j *model.Job, later uint64) []any {
			return []any{reporting("box", later, model.JobRef{Job: j.Number, Lease: later})}
		},
		"new host first": func(j *model.Job, later uint64) []any { return []any{onFar(j, later), reporting("box", j.Lease)} },
		"old host first": func(j *model.Job, later uint64) []any { return []any{reporting("box", j.Lease), onFar(j, later)} },
		"old result first": func(j *model.Job, later uint64) []any {
			return []any{reporting("box", j.Lease), preempted(j), onFar(j, later)}
		},
		"exit 0 after the signal": func(j *model.Job, later uint64) []any {
			return []any{reporting("box", j.Lease), afterSignal(j, 0), onFar(j, later)}
		},
		"old device in use": func(j *model.Job, later uint64) []any {
			return []any{reporting("box", later+1, model.JobRef{Job: j.Number + 1, Lease: later + 1}), onFar(j, later)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, j, later := restoredAttempt(t)
			for _, body := range hosts(j, later) {
				l.ok(body)
			}
			now := l.wantJob(j.Number, model.JobRunning)
			if now.Lease != later || now.Submitter != "ann" || now.Preemptions != 1 {
				t.Fatalf("%+v, want the second attempt under lease %d", now, later)
			}
			l.refused(command.StaleLease, preempted(j))
			l.ok(exited(now, "i1", 0))
			l.wantJob(j.Number, model.JobSucceeded)
		})
	}
}

func TestAJobWhoseLaterAttemptNoHostHasIsLost(t *testing.T) {
	for name, last := range map[string]func(*log){
		"registered": func(l *log) { l.ok(reporting("far", 0)) },
		"retired":    func(l *log) { l.gone("far", ""); l.ok(retiredHost("far")) },
		"written off": func(l *log) {
			l.advanceMS(hourMS)
			l.ok(silent("far", "", hourMS))
		},
		"registered before": nil,
	} {
		t.Run(name, func(t *testing.T) {
			l, j, _ := restoredAttempt(t)
			if last == nil {
				l.ok(reporting("far", 0))
			}
			l.ok(reporting("box", j.Lease))
			l.ok(afterSignal(j, 0))
			if last != nil {
				l.wantJob(j.Number, model.JobQueued)
				last(l)
			}
			if now := l.wantJob(j.Number, model.JobLost); now.ExitCode != nil {
				t.Errorf("exit code %d of an earlier attempt", *now.ExitCode)
			}
			l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
		})
	}
}

func TestTheAttemptOfTheBackupKeepsItsOwnResult(t *testing.T) {
	l, j, _ := restoredAttempt(t)
	l.ok(reporting("box", j.Lease))
	l.ok(exited(j, "i1", 0))
	l.wantJob(j.Number, model.JobSucceeded)
}

// limited returns an ordinary job with a grace signal, and an hour of its time limit left after a restore.
func limited() model.JobSpec {
	s := withSignal(selecting("vram>=1G"))
	s.MaxRuntimeS = 7200
	return s
}

func TestAnOrdinaryJobThatWasRequeuedAfterTheBackupHasItsLaterResult(t *testing.T) {
	l, j, later := restoredAttemptOf(t, limited())
	l.ok(reporting("box", j.Lease))
	l.ok(afterSignal(j, 0))
	l.ok(reporting("far", later, model.JobRef{Job: j.Number, Lease: later}))
	l.ok(exited(l.wantJob(j.Number, model.JobRunning), "i1", 3))
	l.wantJob(j.Number, model.JobFailed)
}

func TestAStopThatOnlyTheLostTableHasOrderedIsNoSuccess(t *testing.T) {
	background := limited()
	background.Preemptible = true
	saved := func(j *model.Job) *command.JobFinish { return afterSignal(j, 0) }
	for name, c := range map[string]struct {
		spec    model.JobSpec
		afterMS int64
		outcome func(*model.Job) *command.JobFinish
		want    model.JobState // assigned: its next attempt
	}{
		"preemptible, saves":  {background, 0, saved, model.JobAssigned},
		"preemptible, killed": {background, 0, func(j *model.Job) *command.JobFinish { return endedAs(j, model.EndPreempted) }, model.JobAssigned},
		"ordinary, requeued":  {limited(), 0, func(j *model.Job) *command.JobFinish { return endedAs(j, model.EndRequeued) }, model.JobAssigned},
		"ordinary, saves":     {limited(), 0, saved, model.JobKilled},
		"at its time limit":   {limited(), 59 * minuteMS, saved, model.JobSucceeded},
	} {
		t.Run(name, func(t *testing.T) {
			l, j, _ := restoredAttemptOf(t, c.spec)
			l.ok(reporting("box", j.Lease, ref(j)))
			l.advanceMS(c.afterMS)
			l.ok(c.outcome(j))
			if now := l.wantJob(j.Number, c.want); now.CutShort != (c.want == model.JobSucceeded) {
				t.Errorf("cut short: %v", now.CutShort)
			}
		})
	}
}
