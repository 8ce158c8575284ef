package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
)

// namespaceName makes the test binary the first process of a PID namespace, in which it runs one
// test.
const namespaceName = "RC_TEST_NAMESPACE"

// runInNamespace mounts a /proc for the namespace and runs the test.
func runInNamespace(m *testing.M) int {
	err := unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, "")
	if err == nil {
		err = unix.Mount("proc", "/proc", "proc", 0, "")
	}
	if err != nil {
		fmt.Println("no /proc in the namespace:", err)
		return skipCode
	}
	return m.Run()
}

// skipCode is the exit code of the binary in the namespace if it cannot run the test there.
const skipCode = 77

// inNamespace runs the calling test again in a new PID namespace, where it returns true. Outside of
// it, it returns false after that run has passed.
func inNamespace(t *testing.T) bool {
	t.Helper()
	if os.Getenv(namespaceName) != "" {
		return true
	}
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=60s")
	cmd.Env = append(os.Environ(), namespaceName+"=1")
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS, Setsid: true}
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case errors.Is(err, os.ErrPermission), errors.Is(err, unix.ENOSYS), errors.Is(err, unix.EINVAL):
		t.Skipf("cannot create a PID namespace: %v", err)
	case errors.As(err, &exit) && exit.ExitCode() == skipCode:
		t.Skipf("cannot test in a PID namespace: %s", out)
	case err != nil:
		t.Fatalf("in the namespace: %v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("in the namespace: %s", out)
	}
	return false
}

const lastPID = "/proc/sys/kernel/ns_last_pid"

// child starts a process that waits and is not reaped.
func child(t *testing.T, env ...string) ID {
	t.Helper()
	got, err := syscall.ForkExec("/bin/sleep", []string{"sleep", "60"}, &syscall.ProcAttr{Env: env, Sys: &unix.SysProcAttr{Setsid: true}})
	if err != nil {
		t.Fatal(err)
	}
	id, err := Identify(got)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// successor starts a process with the PID of old, which has ended. It returns false if the Go runtime has
// started a thread in the meantime, which has that PID now.
func successor(t *testing.T, old ID) (ID, bool) {
	t.Helper()
	if err := os.WriteFile(lastPID, []byte(strconv.Itoa(old.PID-1)), 0); err != nil {
		t.Skipf("cannot choose a PID with this kernel: %v", err)
	}
	id := child(t)
	if id.PID == old.PID {
		return id, true
	}
	if err := Signal(id, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	reap(t, id)
	return ID{}, false
}

func reap(t *testing.T, id ID) unix.WaitStatus {
	t.Helper()
	var status unix.WaitStatus
	for {
		if _, err := unix.Wait4(id.PID, &status, 0, nil); err == nil {
			return status
		} else if !errors.Is(err, unix.EINTR) {
			t.Fatal(err)
		}
	}
}

// nextTick waits until a new process cannot have the start time of id.
func nextTick(t *testing.T, id ID) {
	t.Helper()
	await.True(t, "the next clock tick", func() bool {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
			t.Fatal(err)
		}
		return uint64(now.Nano())/uint64(10*time.Millisecond) > id.Start+1
	})
}

func TestSignalNeverReachesReusedPID(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	var old, other ID
	for reused := false; !reused; {
		old = child(t, "RC_JOB_ID=j-7", "RC_JOB_MARK=x")
		if err := Signal(old, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		reap(t, old)
		nextTick(t, old)
		other, reused = successor(t, old)
	}
	if other.Start == old.Start {
		t.Fatalf("%v, then %v: the same start", old, other)
	}
	below := child(t) // looks like a descendant of the job
	for name, act := range map[string]func() error{
		"signal": func() error { return Signal(old, unix.SIGKILL) },
		"group":  func() error { return SignalGroup(old, unix.SIGKILL) },
	} {
		if err := act(); !errors.Is(err, ErrGone) {
			t.Errorf("%s: %v, want ErrGone", name, err)
		}
	}
	for _, target := range []Target{
		{Root: old}, {Above: old}, {Root: old, Above: old, Marks: []string{"RC_JOB_ID=j-7", "RC_JOB_MARK=x"}},
	} {
		left, err := KillTree(context.Background(), target, time.Millisecond)
		if err != nil || len(left) > 0 {
			t.Errorf("%+v: left %+v, %v", target, left, err)
		}
	}
	for _, id := range []ID{other, below} {
		if !Alive(id) {
			t.Errorf("%v was killed instead of %v", id, old)
		}
	}
}

func TestSignalDuringPIDReuse(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for reuses := 0; reuses < 100; {
		old := child(t)
		nextTick(t, old)
		stop, done := make(chan struct{}), make(chan struct{})
		go func() { // from before the end of the first process until after the start of the second
			defer close(done)
			for {
				_ = Signal(old, unix.SIGTERM)
				select {
				case <-stop:
					return
				default:
				}
			}
		}()
		if status := reap(t, old); status.Signal() != unix.SIGTERM {
			t.Fatalf("ended by %v", status)
		}
		other, reused := successor(t, old)
		close(stop)
		<-done
		if !reused {
			continue
		}
		reuses++
		if err := Signal(other, unix.SIGKILL); err != nil {
			t.Fatalf("it ended before the second signal: %v", err)
		}
		if status := reap(t, other); status.Signal() != unix.SIGKILL {
			t.Fatalf("ended by %v, which was sent to the earlier process", status.Signal())
		}
	}
}
