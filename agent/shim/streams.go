package shim

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
)

// streams are both sides of a job's standard streams, -1 for a missing one. They are raw file
// descriptors: os.Pipe would make the job's side non-blocking, which programs do not expect.
type streams struct {
	jobs []int // the job's stdin, and its one or two pipes for output; closed here after the start

	stdin          int // for the job's input; non-blocking
	stdout, stderr int // for the job's output; a terminal or a single pipe has only stdout
	// pipeOrder is nil unless there are two pipes for output.
	pipeOrder *pipeOrder
	// peer keeps the job's side of a terminal open until all processes have ended. Otherwise the
	// terminal would end when a job closes it temporarily.
	peer int
	// covered is the host's terminal with the same name, see keepTerminalAcrossUsers.
	covered int
	// controlled: see controlTerminal.
	controlled bool
}

// openStreams opens the streams of a job. size is that of its terminal.
func openStreams(spec Spec, size Size) (streams, error) {
	s := streams{stdin: -1, stdout: -1, stderr: -1, peer: -1, covered: -1}
	var err error
	switch {
	case spec.hasTerminal():
		err = s.terminal(size)
	case spec.hasInput():
		err = s.pipes(s.inputPipe, spec.OnePipe)
	default:
		err = s.pipes(s.noInput, spec.OnePipe)
	}
	if err != nil {
		s.closeJobs()
		s.closeOurs()
	}
	return s, err
}

func (s *streams) terminal(size Size) (err error) {
	if s.stdout, s.peer, err = openTerminal(size); err != nil {
		return err
	}
	// The reader and the writer close their descriptors at different times.
	if s.stdin, err = unix.FcntlInt(uintptr(s.stdout), unix.F_DUPFD_CLOEXEC, 0); err != nil {
		return fmt.Errorf("open terminal: %w", err)
	}
	return nil
}

func (s *streams) pipes(input func() error, onePipe bool) error {
	if err := input(); err != nil {
		return err
	}
	if err := s.outputPipe(&s.stdout); err != nil || onePipe {
		return err
	}
	if err := s.outputPipe(&s.stderr); err != nil {
		return err
	}
	s.pipeOrder = watchPipeOrder(s.stdout, s.stderr)
	return nil
}

func (s *streams) outputPipe(ours *int) error {
	pipe, err := jobPipe()
	if err == nil {
		*ours, s.jobs = pipe[0], append(s.jobs, pipe[1])
	}
	return err
}

// jobPipe creates a pipe that the job can open by a name such as /dev/stderr, also after it has changed
// its user. Other users gain nothing: the only path to a pipe is /proc/PID/fd of a process that has it.
func jobPipe() (pipe [2]int, err error) {
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return pipe, fmt.Errorf("make pipe: %w", err)
	}
	_ = unix.Fchmod(pipe[0], 0o666) // a sandbox may reject it; the descriptors still work
	return pipe, nil
}

func (s *streams) noInput() error {
	null, err := unix.Open(os.DevNull, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", os.DevNull, err)
	}
	s.jobs = append(s.jobs, null)
	return nil
}

func (s *streams) inputPipe() error {
	pipe, err := jobPipe()
	if err != nil {
		return err
	}
	s.jobs, s.stdin = append(s.jobs, pipe[0]), pipe[1]
	if err := unix.SetNonblock(s.stdin, true); err != nil {
		return fmt.Errorf("make pipe: %w", err)
	}
	return nil
}

// files returns the job's file descriptors 0, 1 and 2.
func (s *streams) files() []uintptr {
	if s.peer >= 0 {
		fd := uintptr(s.peer)
		return []uintptr{fd, fd, fd}
	}
	return []uintptr{uintptr(s.jobs[0]), uintptr(s.jobs[1]), uintptr(s.jobs[len(s.jobs)-1])}
}

// controlTerminal makes the job's terminal that of the shim's session. If the main process led the session,
// the end of a wrapping shell would send SIGHUP to a program that is saving its work.
func (s *streams) controlTerminal() {
	s.controlled = s.peer >= 0 && unix.IoctlSetInt(s.peer, unix.TIOCSCTTY, 0) == nil
}

// attributes returns the attributes of the main process: its user, and a new session or the foreground of
// the shim's terminal.
func (s *streams) attributes(user *proc.User) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setsid: true, Setctty: s.peer >= 0, Ctty: 0}
	if s.controlled {
		attr = &syscall.SysProcAttr{Foreground: true, Ctty: s.peer}
	}
	if user != nil {
		attr.Credential = &syscall.Credential{Uid: user.UID, Gid: user.GID, Groups: user.Groups}
	}
	return attr
}

func (s *streams) closeJobs() {
	for _, fd := range s.jobs {
		_ = unix.Close(fd)
	}
	s.jobs = nil
}

// closeOurs closes the shim's side for a job that did not start.
func (s *streams) closeOurs() {
	for _, fd := range []*int{&s.stdin, &s.stdout, &s.stderr} {
		shut(fd)
	}
	s.pipeOrder.close()
	s.hangUp()
}

// hangUp releases the terminal, so that it ends when the job has closed it.
func (s *streams) hangUp() {
	shut(&s.peer)
	shut(&s.covered)
}

func shut(fd *int) {
	if *fd >= 0 {
		_ = unix.Close(*fd)
		*fd = -1
	}
}
