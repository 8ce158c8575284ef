package agent

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/state"
)

// If an agent is killed during a fork, the child keeps all its file descriptors until it becomes a
// shim.
func TestAnAgentWaitsForTheDataDirectoryOfAKilledOne(t *testing.T) {
	dir := t.TempDir()
	kept, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Flock(int(kept.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Fatal(err)
	}
	child := exec.Command("sleep", "0.2")
	child.ExtraFiles = []*os.File{kept}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	kept.Close()
	release, err := state.LockDir(dir, testLog(t))
	if err != nil {
		t.Fatalf("the lock was an orphan's: %v", err)
	}
	release()
	if err := child.Wait(); err != nil {
		t.Error(err)
	}
}

func TestTheHostLockExcludesASecondAgentOfTheSameUserOnly(t *testing.T) {
	pin, id := rand.Text(), rand.Text()
	first := holdHost(t, "box", pin, id)
	// After rc ca rotate, the second agent has another pin. Without a join code, it has no ID yet.
	for _, clusters := range [][]string{{"new pin", id}, {pin, ""}} {
		_, err := state.LockHost("box", testLog(t), clusters...)
		if !errors.Is(err, state.ErrLocked) || !strings.Contains(err.Error(), fmt.Sprintf("process %d serves host box", first.Process.Pid)) {
			t.Errorf("second agent: %v", err)
		}
	}
	for what, err := range map[string]error{"another host": tryHost(t, "box2", pin, id), "another cluster": tryHost(t, "box", pin+"2", id+"2")} {
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	_ = first.Process.Kill()
	_ = first.Wait()
	if err := tryHost(t, "box", pin, id); err != nil {
		t.Errorf("after the end of the first agent: %v", err)
	}
}

// tryHost locks and releases a host.
func tryHost(t *testing.T, host string, clusters ...string) error {
	t.Helper()
	release, err := state.LockHost(host, testLog(t), clusters...)
	if err == nil {
		release()
	}
	return err
}

// holdHost starts a process that holds the lock of a host until it is killed.
func holdHost(t *testing.T, host string, clusters ...string) *exec.Cmd {
	t.Helper()
	holder := exec.Command(executable(t), append([]string{"hold-host", host}, clusters...)...)
	stdout, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = holder.Process.Kill(); _ = holder.Wait() })
	if _, err := stdout.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the holder ended: %v", err)
	}
	return holder
}

// holdHostMain is the process of holdHost.
func holdHostMain(host string, clusters ...string) int {
	if _, err := state.LockHost(host, slog.Default(), clusters...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	_, _ = os.Stdout.Write([]byte("."))
	waitForKill()
	return 0
}
