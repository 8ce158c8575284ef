package runner

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/model"
)

const (
	// recipientName replaces the name rc, to which a host sends no grace signal.
	recipientName = "rc-batch"
	// stopFilePause is the time between two reads of the stop file.
	stopFilePause = 500 * time.Millisecond
	// setupTime is how long a script may need for its handlers. Slurm checks limits every 30 seconds, so scripts
	// expect some time even if their signal is due from the start.
	setupTime = 15 * time.Second
	// lingerTime is how long output is still copied after the exit of the script, such as that of a tee.
	lingerTime = time.Second
	// cancelGrace is how long a script may run after its own scancel. It is the default of hosts for a kill.
	cancelGrace = 10 * time.Second
)

// becomeRecipient replaces this process by one that gets the grace signal of the job, unless it is that one.
func (c *Process) becomeRecipient() error {
	if filepath.Base(os.Args[0]) == recipientName {
		return nil
	}
	program, err := os.Executable()
	if err == nil {
		// A host can see the handlers of this program together with the next name, and exec removes handlers.
		signal.Ignore(syscall.SIGUSR1)
		err = syscall.Exec(program, append([]string{recipientName, "slurm", "batch"}, c.Args...), c.Environ)
	}
	return fmt.Errorf("restart rc to receive the --signal notification: %w", err)
}

// shieldChildren keeps the grace signal away from the script. A host looks below a process that catches all
// signals, as Go does, but not below one that catches only some. It must precede the first fork.
func shieldChildren() { restoreDefault(syscall.SIGVTALRM) } // the script would inherit an ignored signal

// restoreDefault gives a signal its default action. Go has no way to that: it ignores some signals, and prints its
// stacks for others.
func restoreDefault(sig syscall.Signal) {
	var defaultAction [4]uint64 // struct sigaction of the kernel
	const setSize = 8
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&defaultAction)), 0, setSize, 0, 0)
}

// scriptRun is a script that runs.
type scriptRun struct {
	*Batch
	script   *exec.Cmd
	output   *scriptOutput
	steps    *batchSocket
	warnings chan os.Signal
	stops    chan os.Signal
	cancels  <-chan net.Conn
	stopFile string
	env      variables // of the script

	started time.Time
	// text is that of the stop file at the last read, and cause the one to act on.
	text, cause string
	warned      bool // the signal of --signal was sent
	terminated  bool // the script has received SIGTERM
	cancelled   bool // by its own scancel
	// endLine is the line with the cause, from SIGTERM until it is written, at the latest at endLineDue.
	endLine    string
	endLineDue <-chan time.Time
}

// supervise delivers signals until the script has exited and its output has ended.
func (r *scriptRun) supervise() syscall.WaitStatus {
	r.started = time.Now()
	defer r.noteLateStop()
	if len(r.stops) > 0 { // the host spares processes that start after their parent's SIGTERM
		r.terminate(true)
	}
	exited := make(chan struct{})
	go func() { _ = r.script.Wait(); close(exited) }()
	var poll, linger, graceEnd <-chan time.Time
	if r.Signal != "" {
		poll = time.Tick(stopFilePause)
	}
	var copied <-chan struct{}
	for {
		select {
		case <-r.warnings:
			r.cause = r.readStopFile()
		case <-r.stops:
			r.terminate(r.Container) // on a host, each process gets its own
		case request := <-r.cancels:
			if !r.cancelled {
				r.output.stderr.report("the job has cancelled itself with scancel")
				r.cancelled, graceEnd = true, time.After(cancelGrace)
				r.terminate(true)
			}
			_ = request.Close()
		case <-r.endLineDue:
			r.writeEndLine()
		case <-graceEnd:
			_ = syscall.Kill(-r.script.Process.Pid, syscall.SIGKILL) // the host stops the other processes
			return r.result()
		case <-poll:
			// The text changes without a second signal. A new one waits for the next read, because the job counts as
			// interrupted only if it still runs when the host sends its signal.
			if before := r.text; r.readStopFile() == before {
				r.cause = before
			}
		case <-exited:
			exited, copied, linger = nil, r.output.copied, time.After(lingerTime)
		case <-copied:
			return r.result()
		case <-linger:
			if !r.terminated { // otherwise its programs may still save their work, until the host kills them
				return r.result()
			}
		}
		if exited != nil {
			r.translateCause()
		}
	}
}

// result returns how the job ends. A cancelled one must not succeed, whatever its script does.
func (r *scriptRun) result() syscall.WaitStatus {
	if r.cancelled {
		return syscall.WaitStatus(syscall.SIGTERM)
	}
	return r.script.ProcessState.Sys().(syscall.WaitStatus)
}

func (r *scriptRun) readStopFile() string {
	r.text = readCause(r.stopFile)
	return r.text
}

// readCause returns why the job gets its grace signal, or "".
func readCause(stopFile string) string {
	text, _ := os.ReadFile(stopFile) // without a file, there is no cause
	return strings.TrimSpace(string(text))
}

// isStop reports whether a cause returns the job to the queue.
func isStop(cause string) bool { return cause != "" && cause != model.EndTimedOut.String() }

// translateCause sends what Slurm sends for the cause of the grace signal.
func (r *scriptRun) translateCause() {
	if r.cause == "" || r.terminated {
		return
	}
	if isStop(r.cause) {
		r.terminate(true)
		return
	}
	sig := unix.SignalNum("SIG" + r.Signal)
	if r.warned || !r.expects(sig) {
		return
	}
	r.warned = true
	if r.SignalBatch {
		_ = r.script.Process.Signal(sig) // it may just have exited
	} else {
		r.steps.signal(sig)
	}
}

// expects reports whether the recipients of a signal had the time to install their handlers.
func (r *scriptRun) expects(sig syscall.Signal) bool {
	switch {
	case time.Since(r.started) >= setupTime:
		return true
	case !r.SignalBatch:
		return false
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.script.Process.Pid))
	_, rest, _ := strings.Cut(string(status), "SigCgt:")
	var caught uint64
	_, _ = fmt.Sscanf(rest, "%x", &caught)
	catches := func(sig syscall.Signal) bool { return sig > 0 && caught&(1<<(sig-1)) != 0 }
	return catches(sig) && !catches(syscall.SIGVTALRM) // with a trap for EXIT, bash catches all signals only to exit
}

// terminate notes that the job is to end. With send, the script and its programs get SIGTERM, unless they have.
func (r *scriptRun) terminate(send bool) {
	if r.terminated {
		return
	}
	r.endLine = endLine(r.env, readCause(r.stopFile), r.Signal != "", time.Now())
	r.endLineDue = time.After(endLineWait)
	if send {
		_ = syscall.Kill(-r.script.Process.Pid, syscall.SIGTERM) // they may have exited
	}
	r.terminated = true
}

// exitLike ends this process by the signal that has ended the script, or returns its exit code.
func exitLike(status syscall.WaitStatus) error {
	if !status.Signaled() {
		return failure.Exit(status.ExitStatus())
	}
	restoreDefault(status.Signal())
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // a core file would contain the token of the job
	if syscall.Kill(os.Getpid(), status.Signal()) == nil {
		time.Sleep(time.Second) // until the signal arrives
	}
	return failure.Exit(128 + status.Signal())
}
