package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/testing/exe"
	"rcd/jepsen/e2e"
)

func TestHangupReleasesAHoldWithASession(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--session")
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.awaits(t, &p.controller.beats)
	if err := p.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != failure.ExitInterrupted || !strings.Contains(p.stderr.String(), "rc: released hold j-1\n") {
		t.Fatalf("exit code %d, stderr %s", code, &p.stderr)
	}
}

func TestNohupKeepsAHoldWithASession(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--session")
	rc, err := exec.LookPath("rc")
	if err != nil {
		t.Fatal(err)
	}
	p.Path, p.Args = "/bin/sh", append([]string{"sh", "-c", `trap "" HUP; exec "$0" "$@"`, rc}, p.Args[1:]...)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.awaits(t, &p.controller.beats)
	if err := p.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	p.controller.mu.Lock()
	p.controller.views = 0
	p.controller.mu.Unlock()
	p.awaits(t, &p.controller.views) // the next read of the hold
	p.interrupt(t, "rc: released hold j-1\n")
}

// If rc cannot release the hold, it ends after the session timeout.
func TestInterruptOfASessionWithoutControllers(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--session")
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.awaits(t, &p.controller.beats)
	p.awaits(t, &p.controller.views)
	p.controller.CloseClientConnections()
	p.controller.Close()
	p.interrupt(t, "rc: it ends within 1m. Release: rc release j-1\n")
}

func TestHoldWithASessionWarnsOnceAfterHalfOfItsTimeout(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--session", "--session-timeout", "15s")
	said := p.watch(t)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.awaits(t, &p.controller.beats)
	p.controller.CloseClientConnections()
	p.controller.Close()
	awaitText(t, said, "unless one does")
	if err := p.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	p.exit(t)
	if n := strings.Count(said(), "; hold j-1 ends in "); n != 1 {
		t.Fatalf("stderr: %s", said())
	}
}

// Ctrl-C on a terminal reaches rc and the command. Python, for example, only clears the line.
func TestCtrlCBelongsToTheCommandOfAHold(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--session", "--",
		"sh", "-c", `trap 'n=$((n+1)); echo caught $n >&2; [ $n -lt 3 ] || exit 7' INT; echo ready >&2; while :; do sleep 0.1; done`)
	said := p.watch(t)
	keyboard := e2e.NewKeyboard(t, 80, 24)
	keyboard.Join(p.Cmd)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"ready", "caught 1", "caught 2"} {
		p.until(t, func() bool { return strings.Contains(said(), text) })
		fmt.Fprint(keyboard, "\x03")
	}
	if code := p.exit(t); code != 7 || !strings.Contains(said(), "rc: released hold j-1") {
		t.Errorf("exit code %d, stderr %s", code, said())
	}
}

func TestSIGTERMEndsAHoldWithItsCommand(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--session", "--", "sh", "-c", "echo ready >&2; exec sleep 60")
	said := p.watch(t)
	e2e.NewKeyboard(t, 80, 24).Join(p.Cmd)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.until(t, func() bool { return strings.Contains(said(), "ready") })
	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != failure.ExitInterrupted || !strings.Contains(said(), "rc: released hold j-1") {
		t.Errorf("exit code %d, stderr %s", code, said())
	}
}

// ssh without a terminal on the host returns the same exit code after Ctrl-C as after a lost connection.
func TestCtrlCInASSHSessionReleasesItsHold(t *testing.T) {
	t.Parallel()
	p := startable(t, "ssh", "box:gpu0", "--ttl", "1h", "--", "make")
	dir := t.TempDir()
	if err := exe.Write(filepath.Join(dir, "ssh"), "#!/bin/sh\ntrap 'exit 255' INT\necho ready >&2\nwhile :; do sleep 0.1; done\n"); err != nil {
		t.Fatal(err)
	}
	p.Env = append(p.Env, "PATH="+dir+":"+os.Getenv("PATH"), "RC_CONFIG="+dir+"/conf/config.yaml", "HOME="+dir)
	said := p.watch(t)
	keyboard := e2e.NewKeyboard(t, 80, 24)
	keyboard.Join(p.Cmd)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.until(t, func() bool { return strings.Contains(said(), "ready") })
	fmt.Fprint(keyboard, "\x03")
	p.exit(t)
	if !strings.Contains(said(), "rc: released hold j-1") {
		t.Errorf("%v, stderr %s", p.ProcessState, said())
	}
}
