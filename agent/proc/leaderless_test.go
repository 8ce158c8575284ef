package proc

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
)

// leaderlessPart is a process whose first thread ends while others run. The kernel shows it as a
// zombie without an environment.
const leaderlessPart = "leaderless"

func init() {
	if os.Getenv(partName) != leaderlessPart {
		return
	}
	go time.Sleep(time.Minute) // keep a thread running
	// Until init returns, this is the first thread.
	_, _, _ = unix.RawSyscall(unix.SYS_EXIT, 0, 0, 0)
}

// startLeaderless starts such a process.
func startLeaderless(t *testing.T, env ...string) ID {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(env, partName+"="+leaderlessPart)
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	id, err := Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = Signal(id, unix.SIGKILL)
		_ = cmd.Wait()
	})
	await.True(t, "the end of the main thread", func() bool {
		p, err := readStat(id.PID)
		return err == nil && p.state == 'Z' && p.running()
	})
	return id
}

func TestProcessWithoutFirstThreadIsFoundByEnvironment(t *testing.T) {
	marks := []string{"RC_JOB_ID=j-proc-leaderless", "RC_JOB_MARK=" + rand.Text()}
	id := startLeaderless(t, marks...)
	check, err := Survivors(nil, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(check.Found, func(p Process) bool { return p.ID == id }) {
		t.Errorf("%v was not found as a survivor: %+v", id, check)
	}
	if left, err := KillTree(context.Background(), Target{Marks: marks}, 0); err != nil || len(left) > 0 || Alive(id) {
		t.Errorf("left %+v, %v; alive: %v", left, err, Alive(id))
	}
}

func TestOtherProcessWithoutFirstThreadIsNoSurvivor(t *testing.T) {
	id := startLeaderless(t)
	check, err := Survivors(nil, "", nil)
	if err != nil || os.Getuid() == 0 && !check.Checked {
		t.Errorf("not checked because of %s, %v", check.Unreadable, err)
	}
	if !Alive(id) {
		t.Error("it has ended")
	}
}

// The files of an ended first thread belong to root, so root does not show this bug.
func TestProcessWithoutFirstThreadIsFoundWithoutRoot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("the other tests run without root")
	}
	dir, err := os.MkdirTemp("", "leaderless-") // other users cannot enter the parent of t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "proc.test")
	if err := errors.Join(os.Chmod(dir, 0o755), exe.Copy("/proc/self/exe", program), os.Chmod(program, 0o755)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-test.run=^TestProcessWithoutFirstThreadIsFoundByEnvironment$")
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
