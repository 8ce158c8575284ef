package main

import (
	"os"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/failure"
)

// full returns a file on a full disk.
func full(t *testing.T) *os.File {
	t.Helper()
	file, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skipf("this system has no /dev/full: %v", err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

// A script must not continue with incomplete output. With after:0, a job also ends if its output is not read.
func TestFullStdoutIsAnError(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{
		"run -d box:gpu0 -- out:x after:0":           failure.ExitFailed,
		"run -d box:gpu0 --merge -- err:x after:0":   failure.ExitFailed,
		"run -d box:gpu0 -- err:x":                   failure.ExitOK, // nothing was for stdout
		"run -d box:gpu0 -- out:x exit:3 after:0":    3,
		"run -d box:gpu0 --detach -- out:x":          failure.ExitFailed,
		"run --select vram>=40G --explain":           failure.ExitFailed,
		"hold box:gpu0 --ttl 1h --reason x --detach": failure.ExitFailed,
		"attach j-1":           failure.ExitFailed,
		"logs j-1":             failure.ExitFailed,
		"logs -f j-1":          failure.ExitFailed,
		"wait j-1 -o name":     failure.ExitFailed,
		"events":               failure.ExitFailed,
		"jobs":                 failure.ExitFailed,
		"jobs -o json":         failure.ExitFailed,
		"devices -o yaml":      failure.ExitFailed,
		"describe j-1":         failure.ExitFailed,
		"clear box:gpu2":       failure.ExitFailed,
		"settings":             failure.ExitFailed,
		"version":              failure.ExitFailed,
		"completion bash":      failure.ExitFailed,
		"help":                 failure.ExitFailed,
		"help run":             failure.ExitFailed,
		"help agents":          failure.ExitFailed,
		"run --help":           failure.ExitFailed,
		"--help":               failure.ExitFailed,
		"context list -o json": failure.ExitFailed,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			p := startable(t, strings.Fields(line)...)
			earlier := startable(t, "run", "-d", "box:gpu0", "--", "out:before")
			earlier.Env = p.Env
			if err := earlier.Run(); err != nil {
				t.Fatalf("%v, stderr %s", err, &earlier.stderr)
			}
			p.Stdout = full(t)
			if err := p.Start(); err != nil {
				t.Fatal(err)
			}
			if code := p.exit(t); code != want || want == failure.ExitFailed && !strings.Contains(p.stderr.String(), "no space left") {
				t.Fatalf("exit code %d, want %d, stderr %s", code, want, &p.stderr)
			}
		})
	}
}

func TestFullStderrOfAJobIsAnError(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"run -d box:gpu0 -- err:x after:0", "attach j-1"} {
		p := startable(t, strings.Fields(line)...)
		earlier := startable(t, "run", "-d", "box:gpu0", "--", "err:before")
		earlier.Env = p.Env
		if err := earlier.Run(); err != nil {
			t.Fatalf("%v, stderr %s", err, &earlier.stderr)
		}
		p.Stderr = full(t)
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		if code := p.exit(t); code != failure.ExitFailed {
			t.Errorf("rc %s: exit code %d, want %d", line, code, failure.ExitFailed)
		}
	}
}

// The output of a command with stdin is not stored. The command blocks if rc does not read it, so
// rc must not wait for its end.
func TestExecStopsItsCommandIfStdoutIsFull(t *testing.T) {
	t.Parallel()
	p := inHold(t, "--", "cat", "hang")
	p.Stdin, p.Stdout = strings.NewReader("words\n"), full(t)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != failure.ExitFailed || !strings.Contains(p.stderr.String(), "no space left on device; job j-2: killed") {
		t.Fatalf("exit code %d, stderr %s", code, &p.stderr)
	}
	p.wantJob(t, "killed")
}
