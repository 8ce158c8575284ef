package slurm

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/proc"
	"rcd/model"
)

// TestMain lets the test program be the program of a job, too.
func TestMain(m *testing.M) {
	if call, ok := Find(os.Args); ok {
		os.Exit(call.Run(context.Background()))
	}
	m.Run()
}

// A signal that is due from the start can come at any instant, so this host sends it without a pause.
func TestTheGraceSignalHarmsNoScriptThatIsStarting(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	b := &batch{Script: []byte("#!/bin/sh\ntrap 'echo usr1' USR1\necho ran\n"), Dir: t.TempDir(), Signal: "USR2", SignalBatch: true}
	for range 30 {
		var out strings.Builder
		cmd := &exec.Cmd{Path: program, Args: []string{"rc", "slurm", "batch"}, Stdout: &out, Stderr: &out, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
			Env: []string{payloadEnv + "=" + b.encode(), "RC_JOB_ID=j-1", "RC_DEVICE=box:gpu0", model.GraceSignalEnv + "=USR1@1m"}}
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
