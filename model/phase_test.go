package model

import "testing"

func TestPhaseIsDerivedFromTheJobsFields(t *testing.T) {
	withFiles := JobSpec{Files: true}
	for name, c := range map[string]struct {
		job              Job
		want             Phase
		queued, yielding bool
	}{
		"new":               {job: Job{State: JobQueued}, want: Phase{Step: StepCompeting}, queued: true},
		"returned":          {job: Job{State: JobQueued, Attempt: 1}, want: Phase{Step: StepCompeting, RanBefore: true}, queued: true},
		"before its ranks":  {job: Job{State: JobQueued, Attempt: 1, Retrying: true}, want: Phase{Step: StepAwaitingRanks, RanBefore: true}, queued: true},
		"at two gates":      {job: Job{State: JobQueued, Gates: GateAfter | GateAtOnce}, want: Phase{Step: StepAtGate, Gates: GateAfter | GateAtOnce}, queued: true},
		"with a claim":      {job: Job{State: JobQueued, Gates: GateClaim}, want: Phase{Step: StepClaiming, Gates: GateClaim}, queued: true},
		"queued with files": {job: Job{State: JobQueued, JobSpec: withFiles}, want: Phase{Step: StepCompeting}, queued: true},
		"without its files": {job: Job{State: JobAssigned, JobSpec: withFiles}, want: Phase{Step: StepAwaitingFiles}},
		"with its files":    {job: Job{State: JobAssigned, JobSpec: withFiles, FilesReady: true}, want: Phase{Step: StepStarting}},
		"running":           {job: Job{State: JobRunning}, want: Phase{Step: StepRunning}},
		"killed":            {job: Job{State: JobAssigned, KillRequested: true, KillCause: KillRelease}, want: Phase{Step: StepStopping, Cause: KillRelease}},
		"preempted":         {job: Job{State: JobRunning, KillRequested: true, KillCause: KillPreempted}, want: Phase{Step: StepStopping, Cause: KillPreempted}, yielding: true},
		"ended by a stop":   {job: Job{State: JobKilled, KillRequested: true, KillCause: KillPreempted}, want: Phase{Step: StepEnded}},
	} {
		got := c.job.Phase()
		if got != c.want || got.Queued() != c.queued || got.Yielding() != c.yielding {
			t.Errorf("%s: %+v, queued %t, yielding %t; want %+v, %t, %t", name, got, got.Queued(), got.Yielding(), c.want, c.queued, c.yielding)
		}
	}
}
