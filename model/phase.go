package model

// Step is what a job is doing or waiting for within its state. It is derived from the Job and is
// never stored.
type Step uint8

// The steps, in the order in which an attempt can go through them.
const (
	StepAwaitingRanks Step = iota + 1 // queued until its previous attempt has ended on its other hosts
	StepAtGate                        // queued and blocked, for example by a dependency; see Phase.Gates
	StepCompeting                     // queued and competing for devices
	StepClaiming                      // queued until other jobs leave the devices set aside for it
	StepAwaitingFiles                 // assigned; its client copies files to the host
	StepStarting                      // assigned
	StepRunning
	StepStopping // assigned or running, and ordered to stop for Phase.Cause
	StepEnded
)

// Phase is where a job is in its life cycle. fsm/DESIGN.md has the diagram.
type Phase struct {
	Step  Step
	Gates Gates     // the gates that block the job, at StepAtGate and StepClaiming
	Cause KillCause // at StepStopping
	// RanBefore is set if the job returned to the queue after an attempt whose program may have
	// started.
	RanBefore bool
}

// Phase returns the phase of the job.
func (j *Job) Phase() Phase {
	p := Phase{Step: j.step(), RanBefore: j.Starts() > 0}
	switch p.Step {
	case StepAtGate, StepClaiming:
		p.Gates = j.Gates
	case StepStopping:
		p.Cause = j.KillCause
	}
	return p
}

func (j *Job) step() Step {
	if j.State.Terminal() {
		return StepEnded
	}
	if j.State == JobQueued {
		return j.queuedStep()
	}
	switch {
	case j.KillRequested:
		return StepStopping
	case j.State == JobRunning:
		return StepRunning
	case j.AwaitsFiles():
		return StepAwaitingFiles
	}
	return StepStarting
}

func (j *Job) queuedStep() Step {
	switch {
	case j.Gates == GateClaim:
		return StepClaiming
	case j.Gates != 0:
		return StepAtGate
	case j.Retrying:
		return StepAwaitingRanks
	}
	return StepCompeting
}

// Queued reports whether the job is in the queue, either for the first time or after an attempt.
func (p Phase) Queued() bool { return p.Step <= StepClaiming }

// Yielding reports whether the job is being stopped in order to return to the queue.
func (p Phase) Yielding() bool { return p.Step == StepStopping && p.Cause.Returns() }
