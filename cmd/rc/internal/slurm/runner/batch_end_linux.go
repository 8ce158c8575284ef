package runner

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"rcd/model"
)

// If a job is stopped, the file for its stderr gets a line with the cause. The line has the words of Slurm,
// because scripts and people search for them.

const (
	// endLineWait is how long the line waits for the last output of the script. It must precede SIGKILL.
	endLineWait = time.Second
	// limitSlack is how much earlier than this process a host can have started to count the time limit.
	limitSlack = 5 * time.Second
)

// endLine returns the line for a job with the variables env. cause is the text of its stop file. warned: that text
// can also announce a time limit that is still ahead.
func endLine(env variables, cause string, warned bool, now time.Time) string {
	end := env.number("SLURM_JOB_END_TIME")
	atLimit := end != 0 && now.Add(limitSlack).Unix() >= int64(end)
	due := ""
	switch cause {
	case model.EndRequeued.String():
		due = " DUE TO JOB REQUEUE"
	case model.EndPreempted.String():
		due = " DUE TO PREEMPTION"
	case model.EndTimedOut.String():
		if !warned || atLimit || end == 0 {
			due = " DUE TO TIME LIMIT"
		}
	default:
		if env[model.StopFileEnv] == "" && atLimit { // the host could not create the file
			due = " DUE TO TIME LIMIT"
		}
	}
	return fmt.Sprintf("sbatch: error: *** JOB %s ON %s CANCELLED AT %s%s ***",
		env["SLURM_JOB_ID"], env["SLURMD_NODENAME"], now.Format("2006-01-02T15:04:05"), due)
}

// writeEndLine writes the line of a job that was stopped, unless it is written.
func (r *scriptRun) writeEndLine() {
	if r.endLine != "" {
		r.output.stderr.addLine(r.endLine)
		r.endLine = ""
	}
}

// noteLateStop handles a SIGTERM that has ended the script before this process has received its own. The host sends
// that one first, but on a busy host its thread can be slower than the script.
func (r *scriptRun) noteLateStop() {
	if r.terminated {
		return
	}
	flushSignals()
	stopped := len(r.stops) > 0 || isStop(readCause(r.stopFile))
	if status := r.result(); !stopped && status.Signaled() && status.Signal() == syscall.SIGTERM {
		select {
		case <-r.stops:
			stopped = true
		case <-time.After(endLineWait): // only the script has got one
		}
	}
	if stopped {
		r.terminate(false)
	}
}

// flushSignals lets a pending SIGTERM reach its channel. The kernel delivers signals with lower numbers first.
func flushSignals() {
	last := make(chan os.Signal, 1)
	signal.Notify(last, syscall.SIGWINCH)
	defer signal.Stop(last) // waits until the signals that handlers have queued are in their channels
	if syscall.Kill(os.Getpid(), syscall.SIGWINCH) == nil {
		select {
		case <-last:
		case <-time.After(endLineWait): // it is blocked
		}
	}
	// Another thread may have taken SIGTERM from the kernel, and lost its CPU before the end of its handler. Each thread
	// makes this call in a handler too, and those of Go do not nest. It does nothing in a build with cgo.
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0)
}
