package model

// Step refines a job's state by saying what the job is doing or waiting for. It is derived from the
// Job and is never stored.
type Step uint8

// The steps, in the order in which an attempt can go through them.
const (
	StepAwaitingRanks Step = iota + 1 // queued until a multi-node job's last run has ended on all hosts
	StepAtGate                        // queued and blocked, for example by a dependency; see Phase.Gates
	StepCompeting                     // queued, and can start as soon as the scheduler finds devices
	StepClaiming                      // queued until other jobs leave the devices set aside for it
	StepAwaitingFiles                 // has a host, and waits for its client to copy files there
	StepStarting                      // has a host, which has not yet reported the start
	StepRunning
	StepStopping // has a host, and has been told to stop; Phase.Cause says why
	StepEnded
)

// Phase is where a job is in its life cycle. fsm/DESIGN.md has the diagram.
type Phase struct {
	Step  Step
	Gates Gates     // the conditions that block the job; set at StepAtGate and StepClaiming
	Cause KillCause // why the job is being stopped; set at StepStopping
	// RanBefore is set if the job returned to the queue after an attempt whose program may have
	// started.
	RanBefore bool
}

// Phase returns what the job is currently doing or waiting for.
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
