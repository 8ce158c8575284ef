package proc

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
	"rcd/jepsen/slowexit"
)

func TestOnlyADyingProcessGetsAMinuteToLeaveTheKernel(t *testing.T) {
	cmd := exec.Command("sleep", "600")
	cmd.Env, cmd.SysProcAttr = []string{JobMarkName + "=slow"}, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	id, err := Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	slowexit.Hold(t, id.PID)
	h := killRun{target: Target{Root: id, ExitWait: ExitWait}, seen: map[ID]Process{}}
	if _, err := h.rescan(); err != nil {
		t.Fatal(err)
	}
	if h.givesUp(time.Second) || !h.givesUp(6*time.Second) {
		t.Error("a process that SIGKILL has not reached must get 5 s")
	}
	await.True(t, "its mark", func() bool { return Traceable(Target{Marks: cmd.Env}, h.seen[id]) })
	if Traceable(Target{Marks: []string{JobMarkName + "=other"}}, h.seen[id]) {
		t.Error("a process without the mark and the cgroup of its job is traceable")
	}
	if err := Signal(id, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if h.givesUp(59*time.Second) || !h.givesUp(61*time.Second) {
		t.Error("a killed process must get a minute")
	}
}
