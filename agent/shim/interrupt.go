package shim

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

// An interrupt is a kill that begins with SIGINT. Its time ends early when the processes that have received the
// signal are gone. The exit of the main process does not show that, because sh exits at once.

// interruptPause is the pause between two checks for these processes.
const interruptPause = 20 * time.Millisecond

// graceTime returns how long the job can run after the signal of a stop or an interrupt.
func (s Spec) graceTime(cause model.KillCause) time.Duration {
	if cause == model.KillInterrupt {
		return model.InterruptGrace(max(s.stopSignal().Before, s.StopGrace()))
	}
	return s.stopSignal().Before
}

// interruption is an interrupt in progress. The zero value means no interrupt. Only for the supervisor's goroutine.
type interruption struct {
	recipients []proc.ID
	check      <-chan time.Time // nil without recipients
	// paused is the init process of a container. It would exit with its command, and the kernel would then
	// kill the other processes.
	paused proc.ID
}

// pending reports whether a recipient still runs.
func (i *interruption) pending() bool { return slices.ContainsFunc(i.recipients, proc.Alive) }

func (i *interruption) end() {
	_ = proc.Signal(i.paused, unix.SIGCONT) // without a container, there is no such process
	*i = interruption{}
}

// interrupt sends SIGINT to the job. The caller ends the result, also after an error.
func (s *supervisor) interrupt(job proc.ID) (i interruption, err error) {
	s.findContainer() // without its process, the engine sends the signal
	members, err := s.members(job)
	if err != nil {
		return i, err
	}
	c := s.order.Spec.Container
	if c != nil {
		job, i.paused = s.programInContainer(members)
		_ = proc.Signal(i.paused, unix.SIGSTOP) // a shim that may not do that cannot interrupt either
	}
	i.check = time.Tick(interruptPause)
	if i.recipients, err = proc.Interrupt(job, members); err != nil && c != nil {
		i.end()
		err = c.Signal(context.Background(), int(unix.SIGINT))
	}
	return i, err
}

// programInContainer returns the command of the job's container, and the init process that has started it.
// Each is zero unless it is among members.
func (s *supervisor) programInContainer(members []proc.Process) (program, first proc.ID) {
	for _, p := range members {
		switch {
		case p.PID == s.containerPID:
			first = p.ID
		case p.Parent == s.containerPID && (program.Zero() || p.Start < program.Start): // later ones are orphans
			program = p.ID
		}
	}
	if first.Zero() || s.order.Spec.Container.Inside != "" { // the latter has no init process of its own
		return first, proc.ID{}
	}
	return program, first
}
