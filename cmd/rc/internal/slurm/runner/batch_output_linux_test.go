package runner

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestOnlyAFileThatAnOptionNamesIsNeededForAScriptToRun(t *testing.T) {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for output, runs := range map[string]bool{"": true, "slurm-%j.out": false} {
		b := &Batch{Script: []byte("#!/bin/sh\necho worked\n"), Dir: "/proc", Output: output} // even root creates no file there
		cmd := &exec.Cmd{Path: program, Args: []string{"rc", "slurm", "batch"},
			Env: []string{PayloadEnv + "=" + b.Encode(), "RC_JOB_ID=j-1", "RC_DEVICE=box:gpu0"}}
		out, err := cmd.CombinedOutput()
		if (err == nil) != runs || strings.Contains(string(out), "worked") != runs || strings.Contains(string(out), "only in rc logs") != runs {
			t.Errorf("--output=%q: %v, %q", output, err, out)
		}
	}
}

func TestTheDefaultOutputFileIsNotWrittenThroughALink(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Symlink("target", "slurm-1.out"); err != nil {
		t.Fatal(err)
	}
	b := &Batch{Script: []byte("#!/bin/sh\necho worked\n"), Dir: os.Getenv("PWD")}
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{"rc", "slurm", "batch"},
		Env: []string{PayloadEnv + "=" + b.Encode(), "RC_JOB_ID=j-1", "RC_DEVICE=box:gpu0"}}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "worked") {
		t.Errorf("got %v and %q, want the script's output", err, out)
	}
	if _, err := os.Lstat("target"); err == nil {
		t.Error("the link's target was written")
	}
}
