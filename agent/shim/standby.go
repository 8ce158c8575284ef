package shim

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// agentFD is the file descriptor of a shim's socket to the agent. The agent sends one order and
// receives one report.
const agentFD = 3

// process is a shim that this agent has started.
type process struct {
	*os.Process
	conn *os.File
}

// startProcess starts a shim in a new session. It waits for its order, and exits if this process
// ends first.
func startProcess(exec string, env []string) (*process, error) { return startProgram(exec, exec, env) }

// startProgram is startProcess with another executable. Lists of processes still show `exec shim`.
func startProgram(program, exec string, env []string) (*process, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = null.Close() }()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	theirs := os.NewFile(uintptr(pair[1]), "agent")
	defer func() { _ = theirs.Close() }()
	_ = unix.SetNonblock(pair[0], true) // for deadlines
	conn := os.NewFile(uintptr(pair[0]), "shim")
	p, err := os.StartProcess(program, []string{exec, "shim"}, &os.ProcAttr{
		Dir: "/",
		// A shim has few goroutines, but needs a second processor while it forks. It does not need
		// the agent's environment.
		Env:   append([]string{"GOMAXPROCS=2"}, env...),
		Files: []*os.File{null, null, null, theirs},
		Sys:   &unix.SysProcAttr{Setsid: true},
	})
	if err != nil {
		_ = conn.Close()
		if program == exec && Advice(err) == "" {
			err = fmt.Errorf("%w; reinstall rcd on the host and restart the agent", err)
		}
		return nil, err
	}
	return &process{Process: p, conn: conn}, nil
}

// order sends the job's directory and its lock to the shim. From now on the shim holds the lock
// until it exits, even if it reads the order late. So if the lock is free, no shim will start the
// job.
func (p *process) order(dir string, lock, log *os.File) error {
	var sendErr error
	raw, err := p.conn.SyscallConn()
	if err == nil {
		rights := unix.UnixRights(int(lock.Fd()), int(log.Fd()))
		err = raw.Write(func(fd uintptr) bool {
			sendErr = unix.Sendmsg(int(fd), []byte(dir), rights, nil, unix.MSG_NOSIGNAL)
			return !errors.Is(sendErr, unix.EAGAIN)
		})
	}
	if err = errors.Join(err, sendErr); err != nil {
		p.dismiss()
		return err
	}
	_ = p.Signal(unix.SIGCONT) // it may have been stopped while it waited
	return nil
}

// dismiss kills a shim that has no order.
func (p *process) dismiss() {
	_ = p.conn.Close()
	_ = p.Kill()
	_, _ = p.Wait()
}

// awaitOrder receives the order in the shim. The directory is "" if the agent has ended or does not
// need the shim.
func awaitOrder(conn *os.File) (dir string, lock *os.File, err error) {
	text, rights := make([]byte, unix.PathMax), make([]byte, unix.CmsgSpace(2*4))
	var n, rightsLen int
	for {
		n, rightsLen, _, _, err = unix.Recvmsg(int(conn.Fd()), text, rights, unix.MSG_CMSG_CLOEXEC)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if err != nil || n == 0 {
		return "", nil, os.NewSyscallError("recvmsg", err)
	}
	var files []int
	messages, err := unix.ParseSocketControlMessage(rights[:rightsLen])
	if err == nil && len(messages) == 1 {
		files, err = unix.ParseUnixRights(&messages[0])
	}
	if err != nil || len(files) != 2 {
		return "", nil, fmt.Errorf("order without lock and log: %d files, %w", len(files), err)
	}
	for _, fd := range []int{1, 2} {
		if err := unix.Dup3(files[1], fd, 0); err != nil {
			return "", nil, os.NewSyscallError("dup", err)
		}
	}
	_ = unix.Close(files[1])
	return string(text[:n]), os.NewFile(uintptr(files[0]), lockName), nil
}

// refillDelay is the time from the start of a job to that of the next shim, which would otherwise compete with
// the job and its client for the CPUs. If jobs follow each other faster, each starts its own shim.
const refillDelay = 20 * time.Millisecond

// Standby keeps a started shim for the next job, because starting the process takes half of the
// time of a job's start. A nil Standby never has one. Safe for concurrent use.
type Standby struct {
	exec   string
	failed *func(error) // see NewStandbyOf; a pointer keeps the type comparable

	mu        sync.Mutex
	program   string      // guarded by mu; the executable of shims
	ready     *process    // guarded by mu; nil if there is none
	build     fs.FileInfo // guarded by mu; of program, when ready was started
	refilling bool        // guarded by mu
	closed    chan struct{}
	wait      sync.WaitGroup
}

// NewStandby starts the first shim in the background. exec is the rcd executable.
func NewStandby(exec string) *Standby { return NewStandbyOf(exec, exec, nil) }

// NewStandbyOf is NewStandby with a program that is only the shim. If that cannot be started and exec can,
// failed is called once with the reason, and all later shims run exec.
func NewStandbyOf(exec, program string, failed func(error)) *Standby {
	s := &Standby{exec: exec, program: program, failed: &failed, closed: make(chan struct{})}
	s.refillAfter(0)
	return s
}

// passingErrors do not show that a program cannot be started later.
var passingErrors = []error{unix.EAGAIN, unix.ENOMEM, unix.EMFILE, unix.ENFILE, unix.ETXTBSY}

// start starts a shim, and returns the file that it runs.
func (s *Standby) start() (*process, fs.FileInfo, error) {
	try := func(program string) (*process, fs.FileInfo, error) {
		build, err := os.Stat(program)
		if err != nil {
			return nil, nil, err
		}
		p, err := startProgram(program, s.exec, nil)
		return p, build, err
	}
	s.mu.Lock()
	program := s.program
	s.mu.Unlock()
	p, build, first := try(program)
	if first == nil || program == s.exec {
		return p, build, first
	}
	p, build, err := try(s.exec)
	if err != nil { // the host cannot start any process now
		return nil, nil, err
	}
	if slices.ContainsFunc(passingErrors, func(e error) bool { return errors.Is(first, e) }) {
		return p, build, nil
	}
	s.mu.Lock()
	report := s.program != s.exec
	s.program = s.exec
	s.mu.Unlock()
	if report {
		(*s.failed)(first)
	}
	return p, build, nil
}

// take returns a shim that waits for its order, or nil; then the caller starts rcd. If the executable has
// changed since the start of the shim, that is killed.
func (s *Standby) take() *process {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	p, build, program := s.ready, s.build, s.program
	s.ready = nil
	s.mu.Unlock()
	if p != nil {
		if now, err := os.Stat(program); err == nil && os.SameFile(now, build) && now.ModTime().Equal(build.ModTime()) {
			return p
		}
		p.dismiss()
	}
	if program == s.exec {
		return nil
	}
	p, _, _ = s.start() // the caller gets the same error
	return p
}

// refill starts a shim in the background if none is ready.
func (s *Standby) refill() {
	if s != nil {
		s.refillAfter(refillDelay)
	}
}

func (s *Standby) refillAfter(delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed() || s.ready != nil || s.refilling {
		return
	}
	s.refilling = true
	s.wait.Go(func() {
		var p *process
		var build fs.FileInfo
		select {
		case <-time.After(delay):
			p, build, _ = s.start() // the start of a job reports the error
		case <-s.closed:
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ready, s.build, s.refilling = p, build, false
	})
}

func (s *Standby) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

// Close kills the waiting shim. Jobs are not affected.
func (s *Standby) Close() {
	s.mu.Lock()
	if !s.isClosed() {
		close(s.closed)
	}
	s.mu.Unlock()
	s.wait.Wait()
	s.mu.Lock()
	p := s.ready
	s.ready = nil
	s.mu.Unlock()
	if p != nil {
		p.dismiss()
	}
}
