package model

// Step is what a job does or waits for within its state. It is derived from the row and never stored.
type Step uint8

// The steps, in the order in which an attempt can pass them.
const (
	StepAwaitingRanks Step = iota + 1 // queued until its previous attempt has ended on its other hosts
	StepAtGate                        // queued at Phase.Gates
	StepCompeting                     // queued for devices
	StepClaiming                      // queued until the leases on the devices of its claim have ended
	StepAwaitingFiles                 // assigned; its client copies files to the host
	StepStarting                      // assigned
	StepRunning
	StepStopping // assigned or running, and ordered to stop for Phase.Cause
	StepEnded
)

// Phase is where a job is in its life cycle. fsm/DESIGN.md has the diagram.
type Phase struct {
	Step  Step
	Gates Gates     // all that are closed, at StepAtGate and StepClaiming
	Cause KillCause // at StepStopping
	// RanBefore: the job has returned to the queue after an earlier attempt that no host has refused.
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

// Queued reports whether the job has no devices yet, or again.
func (p Phase) Queued() bool { return p.Step <= StepClaiming }

// Yielding reports whether the job is being stopped in order to return to the queue.
func (p Phase) Yielding() bool { return p.Step == StepStopping && p.Cause.Returns() }
