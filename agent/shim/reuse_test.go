package shim

import (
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

	"rcd/agent/proc"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// namespaceName makes the test binary the first process of a PID namespace, in which a PID can be
// reused immediately.
const namespaceName = "RC_TEST_NAMESPACE"

// skipCode is the exit code of that binary if it cannot run the tests there.
const skipCode = 77

func runInNamespace(m *testing.M) int {
	_ = os.Unsetenv(namespaceName) // the processes that it starts are normal shims and jobs
	inNamespace = true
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

var inNamespace bool

// again runs the calling test in a new PID namespace, and returns true only there.
func again(t *testing.T) bool {
	t.Helper()
	if inNamespace {
		return true
	}
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=120s")
	cmd.Env = append(os.Environ(), namespaceName+"=1")
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS, Setsid: true}
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case errors.Is(err, os.ErrPermission), errors.Is(err, unix.ENOSYS), errors.Is(err, unix.EINVAL):
		t.Skipf("cannot create a PID namespace here: %v", err)
	case errors.As(err, &exit) && exit.ExitCode() == skipCode:
		t.Skipf("cannot test in a PID namespace: %s", out)
	case err != nil:
		t.Fatalf("in the namespace: %v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("in the namespace: %s", out)
	}
	return false
}

// strangerWith starts an unrelated process with that PID.
func strangerWith(t *testing.T, id proc.ID) proc.ID {
	t.Helper()
	poll.True(t, fmt.Sprintf("%v is reaped", id), func() bool {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
			t.Fatal(err)
		}
		later := uint64(now.Nano())/uint64(10*time.Millisecond) > id.Start+1 // its start time must differ from that of the previous process
		_, err := proc.Identify(id.PID)
		return later && errors.Is(err, proc.ErrGone)
	})
	for range 100 { // a thread of the shim may take the pid first
		if err := os.WriteFile("/proc/sys/kernel/ns_last_pid", []byte(strconv.Itoa(id.PID-1)), 0); err != nil {
			t.Skipf("this kernel cannot assign a chosen PID: %v", err)
		}
		pid, err := syscall.ForkExec("/bin/sleep", []string{"sleep", "60"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = endChild(pid) })
		if pid != id.PID {
			continue
		}
		stranger, err := proc.Identify(pid)
		if err != nil || stranger.Start == id.Start {
			t.Fatalf("%v, then %v: %v", id, stranger, err)
		}
		return stranger
	}
	t.Skipf("the PID of %v cannot be reused", id)
	return proc.ID{}
}

// reapAll reaps orphans, like the first process of a namespace must, until none of the ids exists.
func reapAll(t *testing.T, ids ...proc.ID) {
	t.Helper()
	poll.True(t, fmt.Sprintf("%v are reaped", ids), func() bool {
		left := false
		for _, id := range ids {
			_, _ = unix.Wait4(id.PID, nil, unix.WNOHANG, nil)
			left = left || proc.Exists(id)
		}
		return !left
	})
}

func TestStrangersThatHaveThePidsOfADeadShimAndItsJobAreLeftAlone(t *testing.T) {
	t.Parallel()
	if !again(t) {
		return
	}
	cfg := job(t, "echo ready; exec sleep 60")
	h, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	job, shim := awaitOutput(t, h, 6).Job, shimOf(h)
	h.Close() // the agent stops, then the shim and the job die
	for _, id := range []proc.ID{shim, job} {
		if err := proc.Signal(id, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	reapAll(t, shim, job)
	strangers := []proc.ID{strangerWith(t, shim), strangerWith(t, job)}
	next, err := Adopt(cfg.Dir, cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	next.Kill(model.Kill{Reason: "cancelled"})
	if r := await(t, next); r.End != model.EndSupervisorDied || len(r.Faults) > 0 {
		t.Errorf("result %+v", r)
	}
	next.reap()
	for _, id := range strangers {
		if !proc.Alive(id) {
			t.Errorf("%v was ended in the place of one that had its pid", id)
		}
	}
}

func TestStrangerThatHasThePidOfAnEndedJobOutlivesItsSweep(t *testing.T) {
	t.Parallel()
	if !again(t) {
		return
	}
	// The job leaves a process that ignores SIGTERM, so that the sweep continues after the main
	// process was reaped.
	cfg := acting(t, "setsid leave,deaf") // in another session, because the ID of a session with processes is not reused
	h := start(t, cfg)
	main := awaitOutput(t, h, 6).Job
	stranger := strangerWith(t, main)
	wantEnd(t, await(t, h), model.EndExited, 7, "")
	if !proc.Alive(stranger) {
		t.Errorf("%v was ended in the place of the job", stranger)
	}
}
