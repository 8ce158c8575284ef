package cuda

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"rcd/agent/proc"
)

const (
	// Timeout limits a trial. CUDA needs about a second, and several on a host with many GPUs.
	Timeout = 30 * time.Second
	// exitWithin is how long to wait for a child to exit. One that hangs in the kernel never does.
	exitWithin = 3 * time.Second
)

// Trial is a process that uses one GPU as a job would.
type Trial struct {
	Target
	User   *proc.User // nil: that of the caller
	Env    []string   // all variables, as NAME=VALUE
	Closed []proc.DeviceNode
}

// Run starts this program with Command, and returns its report. It kills the child after Timeout, or
// when ctx ends; the result is then Hung, or NotRun with the cause of ctx.
func (t Trial) Run(ctx context.Context) Report {
	report, err := t.run(ctx)
	if err != nil {
		return Report{Result: NotRun, Text: err.Error()}
	}
	return report
}

func (t Trial) run(ctx context.Context) (Report, error) {
	cmd := t.command()
	if len(t.Closed) > 0 {
		cgroup, remove, err := proc.MakeTrialCgroup(t.Closed)
		if err != nil {
			return Report{}, err
		}
		defer remove()
		cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(cgroup.Fd())
	}
	reports, writer, err := os.Pipe()
	if err != nil {
		return Report{}, err
	}
	defer func() { _ = reports.Close() }()
	cmd.ExtraFiles = []*os.File{reportFD - 3: writer}
	runtime.LockOSThread() // Pdeathsig is sent when this thread exits
	defer runtime.UnlockOSThread()
	err = cmd.Start()
	_ = writer.Close()
	if err != nil {
		return Report{}, fmt.Errorf("start rcd as the job user: %w", err)
	}

	last, err := readReports(ctx, reports)
	exit := kill(cmd)
	switch {
	case last.Result != "":
	case ctx.Err() != nil:
		return Report{}, context.Cause(ctx)
	case last.Call == "":
		return Report{}, fmt.Errorf("rcd failed to start with the job user and environment (%s)", exit)
	case errors.Is(err, os.ErrDeadlineExceeded):
		last.Result, last.Text = Hung, fmt.Sprintf("%s did not return within %v", last.Call, Timeout)
	default:
		last.Result, last.Text = Crashed, fmt.Sprintf("%s crashes (%s)", last.Call, exit)
	}
	return last, nil
}

// command returns the child. Like a job, it may run setuid programs: CUDA loads nvidia-uvm with one.
func (t Trial) command() *exec.Cmd {
	target, _ := json.Marshal(t.Target) // it has only strings and a boolean
	// This path also works if the user cannot enter the directory of the program.
	cmd := exec.Command("/proc/self/exe", Command, string(target))
	cmd.Args[0], cmd.Dir = "rcd", "/"
	cmd.Env = append([]string{}, t.Env...) // with nil, it would inherit the caller's
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	if u := t.User; u != nil {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
	}
	return cmd
}

// readReports reads until the child exits, ctx ends or Timeout has passed. The error says why it stopped.
func readReports(ctx context.Context, pipe *os.File) (last Report, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = pipe.SetReadDeadline(time.Now()) })()
	for decoder := json.NewDecoder(pipe); err == nil; {
		err = decoder.Decode(&last)
	}
	return last, err
}

// kill kills the process group of the child, and describes how the child has exited.
func kill(cmd *exec.Cmd) string {
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the ID is not reused before Wait
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait()
	}()
	select {
	case <-exited:
		return cmd.ProcessState.String()
	case <-time.After(exitWithin):
		return "it does not exit"
	}
}
