package runner

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/agent/proc"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/testing/tiers"
	"rcd/model"
)

// TestMain lets the test program be the program of a job, too.
func TestMain(m *testing.M) {
	if slices.Equal(os.Args[1:], []string{"slurm", "batch"}) {
		p := &Process{Environ: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr}
		os.Exit(exitCode(p.RunScript(context.Background())))
	}
	os.Exit(tiers.Run(m))
}

// exitCode returns the code with which rc exits after the result of a program.
func exitCode(err error) int {
	if code, ok := errors.AsType[failure.Exit](err); ok || err == nil {
		return int(code)
	}
	return 1
}

// A signal that is due from the start can come at any instant, so this host sends it without a pause.
func TestTheGraceSignalHarmsNoScriptThatIsStarting(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	b := &Batch{Script: []byte("#!/bin/sh\ntrap 'echo usr1' USR1\necho ran\n"), Dir: t.TempDir(), Signal: "USR2", SignalBatch: true}
	for range 30 {
		var out strings.Builder
		cmd := &exec.Cmd{Path: program, Args: []string{"rc", "slurm", "batch"}, Stdout: &out, Stderr: &out, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
			Env: []string{PayloadEnv + "=" + b.Encode(), "RC_JOB_ID=j-1", "RC_DEVICE=box:gpu0", model.GraceSignalEnv + "=USR1@1m"}}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		root, err := proc.Identify(cmd.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		for proc.Alive(root) {
			members, err := proc.Find(proc.Target{Root: root})
			if err != nil {
				t.Error(err)
			}
			_, _ = proc.Warn(root, members, syscall.SIGUSR1) // at first, nothing handles it
		}
		if err := cmd.Wait(); err != nil || out.String() != "ran\n" {
			t.Errorf("%v, output %q", err, &out)
		}
	}
}

// startScript returns a script of bash that has run its commands, and is killed after a minute.
func startScript(t *testing.T, commands string) *scriptRun {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	cmd := exec.CommandContext(ctx, "bash", "-c", commands+"; echo; while :; do sleep 0.05; done")
	t.Cleanup(cancel)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // its context has ended
	if _, err := bufio.NewReader(out).ReadByte(); err != nil {
		t.Fatal(err)
	}
	output := &scriptOutput{stderr: &scriptStream{}, copied: make(chan struct{})}
	close(output.copied)
	return &scriptRun{Batch: &Batch{}, script: cmd, output: output, stops: make(chan os.Signal, 1)}
}

func TestAScriptGetsTheSIGTERMThatHasPrecededItsStart(t *testing.T) {
	r := startScript(t, "trap 'exit 7' TERM")
	r.stops <- syscall.SIGTERM
	if status := r.supervise(); status.ExitStatus() != 7 {
		t.Errorf("exit code %d", status.ExitStatus())
	}
}

func TestAnEarlySignalWaitsForTheTrapOfTheScript(t *testing.T) {
	for commands, want := range map[string]bool{"true": false, "trap : USR2": true, "trap : EXIT": false} {
		r := startScript(t, commands)
		r.started, r.SignalBatch = time.Now().Add(time.Hour), true // also if this test is slow
		if got := r.expects(syscall.SIGUSR2); got != want {
			t.Errorf("after %q: %v", commands, got)
		}
		r.SignalBatch = false
		if r.expects(syscall.SIGUSR2) {
			t.Errorf("after %q, the tasks had no time", commands)
		}
		r.started = time.Now().Add(-setupTime)
		if !r.expects(syscall.SIGUSR2) {
			t.Errorf("after %q, the signal is never sent", commands)
		}
	}
}
