package shim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/defect"
	"rcd/model"
)

// launched is a running job with the shim's side of its streams.
type launched struct {
	id proc.ID
	streams
}

// forker is syscall.ForkExec or a function that also puts the process into a cgroup.
type forker func(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error)

// launchTimeout is how long the start of the main process may wait for file systems, such as a
// network share that does not respond.
const launchTimeout = 10 * time.Second

// forkTimeout is how long a kill waits for a fork in progress. A fork takes longer only if the
// program is on a file system that does not respond.
const forkTimeout = time.Second

// launchJob starts the main process. If it does not start in time or is killed before it runs,
// launchJob returns the result of the job.
func (s *supervisor) launchJob(writer *spool.Writer) (launched, *Result) {
	var early model.Kill
	if readRecord(s.dir, killName, kindKill, &early) == nil {
		return launched{}, s.killedEarly(early)
	}
	if s.lostCgroup() { // fork does not check this for a container with a share
		return launched{}, new(startFailed(s.dir, s.order.Spec.OutputStart, hostError{errCgroupRemoved}))
	}
	var job launched
	var err error
	var waitsFor atomic.Value // what launch uses now
	waitsFor.Store("the device host")
	var forking sync.Mutex // locked during each fork, and after the one that has started the job
	var over atomic.Bool   // the job has a result, so launch must not fork any more
	s.mayHaveForked = true
	// While the child of a fork hangs in chdir or execve, a garbage collection would stop the whole
	// process.
	if wasOn := debug.SetGCPercent(-1) >= 0; wasOn {
		runtime.GC() // another goroutine may have decided on a collection just before, which would begin later
	}
	started := make(chan struct{})
	go proc.OnOwnThread(func() { // launch changes the keyring and the mounts of its thread
		defer close(started)
		job, err = launch(s.client(), s.order.marks(), s.attached.size(), func(path string) { waitsFor.Store(path) },
			func(path string, argv []string, attr *syscall.ProcAttr) (int, error) {
				if over.Load() || !forking.TryLock() {
					return 0, proc.ErrNoResponse
				}
				if defect.Twice {
					_, _ = s.fork(path, argv, attr)
				}
				pid, err := s.forkInProject(path, argv, attr, over.Load)
				if err != nil {
					forking.Unlock()
				}
				return pid, err
			})
	})
	timeout := time.NewTimer(launchTimeout)
	defer timeout.Stop()
	var result Result
	select {
	case <-started:
		debug.SetGCPercent(gcPercent)
		if err == nil {
			return job, nil
		}
		result = startFailed(s.dir, s.order.Spec.OutputStart, s.explainVolume(writer, err))
		return launched{}, &result
	case <-timeout.C:
		result = s.unresponsive(fmt.Errorf("%s %w", waitsFor.Load(), proc.ErrNoResponse))
	case kill := <-s.kills:
		if forking.TryLock() {
			forking.Unlock()
		} else {
			// The process may be running already. Then the job is killed like any other, and keeps
			// its own exit code.
			select {
			case <-started:
				if err == nil {
					debug.SetGCPercent(gcPercent)
					go func() { s.kills <- kill }()
					return job, nil
				}
			case <-time.After(forkTimeout):
			}
		}
		result = *s.killedEarly(kill)
	}
	over.Store(true)
	if forking.TryLock() {
		return launched{}, &result // launch will return before the next fork
	}
	grace := min(s.order.Spec.Grace, stragglerGrace)
	for {
		// No program has run, so there is no memory whose release would justify a longer wait.
		sw := killTree(context.Background(), proc.Target{Above: s.self, Marks: s.order.marks(), Cgroup: s.process.Cgroup}, grace)
		select {
		case <-started:
			if err == nil { // the program may have run for a moment, so it must not start again
				result.Refusal = model.RefusalNone
			}
			// The process may have started others after the sweep.
			r := newReaper()
			go r.run(0)
			sw = s.sweep(proc.ID{}, r, grace)
		case <-time.After(rescanDelay):
			if sw.clean() {
				continue
			}
		}
		result.Faults = sw.without(s.order.Spec.Masked()).faults()
		if len(result.Faults) > 0 {
			result.Refusal = model.RefusalNone // a surviving process may still run the program, so do not retry
		}
		return launched{}, &result
	}
}

// killedEarly returns the result of a job that was killed before it ran.
func (s *supervisor) killedEarly(kill model.Kill) *Result {
	s.board.change(func(st *Status) { st.Killing = kill })
	result := killed(kill)
	_, emptyDigest, _ := spool.Recover(filepath.Join(s.dir, outputName))
	result.setOutput(s.dir, s.order.Spec.OutputStart, 0, emptyDigest)
	return &result
}

// launch starts the job's main process in a new process group, with a terminal of that size if the spec
// has one. The caller closes the shim's side of the streams and waits for the process. waitFor is
// called with each path before it is used. It must run in proc.OnOwnThread.
func launch(spec Spec, marks []string, size Size, waitFor func(path string), fork forker) (launched, error) {
	var path string
	var s streams
	env := marks
	f := finder{Spec: spec, waitFor: waitFor, fork: fork}
	// The streams belong to the job's user, so that the job can open /dev/stderr and its terminal
	// by name.
	err := spec.User.Do(func() error {
		f.awaitVolumes()
		notice, err := f.find()
		if err != nil {
			return err
		}
		if path, err = f.lookUp(); err != nil {
			return err
		}
		program := path
		if !filepath.IsAbs(program) {
			program = filepath.Join(f.Cwd, program)
		}
		if path == spec.Command[0] {
			waitFor("program " + program)
		} else {
			waitFor("program " + spec.Command[0]) // its directory is a part of PATH
		}
		// A child that hangs in execve often cannot be killed, and would block the device.
		if info, err := os.Stat(program); err == nil && info.Mode().IsRegular() {
			_ = proc.Readable(program)
		}
		env = append(env, f.followHostForPyTorch(program)...)
		if s, err = openStreams(spec, size); err != nil {
			return hostError{err}
		}
		s.keepTerminalAcrossUsers(spec, size)
		if notice != "" {
			_, _ = unix.Write(int(s.files()[2]), []byte(notice)) // a new pipe or terminal has room for it
		}
		return nil
	})
	if err != nil {
		return launched{}, err
	}
	defer s.closeJobs()
	if spec.Keyboard {
		setStored(s.peer)
	}
	if spec.Container == nil { // an engine makes its own session
		s.controlTerminal()
	}
	for name, value := range f.Env {
		if name != proc.JobIDName { // of the job that has submitted this one
			env = append(env, name+"="+value)
		}
	}
	slices.Sort(env)
	if spec.User != nil {
		// Create a new session keyring, so that the job cannot read keys of the agent, such as
		// Kerberos tickets. The keyring belongs to the thread that forks.
		_, _ = unix.KeyctlInt(unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0) // fails where the kernel has no keys
		waitFor("user database")
	}
	defer setUmask(spec)()
	waitFor("interpreter of program " + spec.Command[0] + " or working directory " + f.Cwd)
	pid, err := fork(path, spec.Command, &syscall.ProcAttr{
		Dir:   f.Cwd,
		Env:   env,
		Files: s.files(),
		Sys:   s.attributes(spec.User),
	})
	if err != nil {
		s.closeOurs()
		return launched{}, runFailed(spec.Command[0], path == spec.Command[0], err)
	}
	id, err := proc.Identify(pid) // exists at least as a zombie, because it was not reaped yet
	if err != nil {
		s.closeOurs()
		return launched{}, hostError{errors.Join(fmt.Errorf("identify pid %d: %w", pid, err), endChild(pid))}
	}
	s.closeJobs()
	return launched{id: id, streams: s}, nil
}

// endChild kills and reaps a child.
func endChild(pid int) error {
	child, err := os.FindProcess(pid)
	if err == nil {
		err = child.Kill()
	}
	if err == nil {
		_, err = child.Wait()
	}
	return err
}

// exit is the end of the main process.
type exit struct{ status unix.WaitStatus }

// code returns the exit code of the process, or 128 plus the signal that ended it.
func (e exit) code() int {
	if e.status.Signaled() {
		return exitSignalled + int(e.status.Signal())
	}
	return e.status.ExitStatus()
}

// reaper reaps all children of the shim, including orphans of the job.
type reaper struct {
	exited    chan exit     // the main process; one value
	childless chan struct{} // closed when the shim has no child, which proves that it has no descendant
}

func newReaper() *reaper {
	return &reaper{exited: make(chan exit, 1), childless: make(chan struct{})}
}

// run returns when the shim has no child. If the main process leaves no child behind, childless is
// closed before its exit is sent.
func (r *reaper) run(main int) {
	for {
		status, pid, err := wait(unix.WUNTRACED)
		if err != nil {
			close(r.childless)
			return
		}
		if pid == main && status.StopSignal() == unix.SIGTSTP { // after Ctrl-Z, no shell would continue it
			id, _ := proc.Identify(main) // it exists until it is reaped
			_ = proc.SignalGroup(id, unix.SIGCONT)
		}
		if pid != main || status.Stopped() {
			continue
		}
		// Reap other children that have exited, too, so that childless can be closed first.
		for pid > 0 && err == nil {
			_, pid, err = wait(unix.WNOHANG)
		}
		if err != nil {
			close(r.childless)
		}
		r.exited <- exit{status}
		if err != nil {
			return
		}
	}
}

// wait reaps one child. ECHILD is the only error.
func wait(options int) (unix.WaitStatus, int, error) {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, options, nil)
		if !errors.Is(err, unix.EINTR) {
			return status, pid, err
		}
	}
}
