package proc

import (
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAwaitExitReturnsAtTheExitOrTheDeadline(t *testing.T) {
	cmd := exec.Command("sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	id, err := Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.PidfdOpen(id.PID, 0)
	if err != nil {
		t.Skip("the kernel has no pidfds:", err)
	}
	_ = unix.Close(fd)
	never := time.Now().Add(time.Hour)
	AwaitExit(ID{PID: id.PID, Start: id.Start - 1}, never) // an earlier process with this PID
	deadline := time.Now().Add(5 * time.Millisecond)
	AwaitExit(id, deadline)
	if time.Now().Before(deadline) {
		t.Error("returned before the deadline, while the process runs")
	}
	time.AfterFunc(5*time.Millisecond, func() { _ = cmd.Process.Kill() })
	AwaitExit(id, never)
	if Alive(id) {
		t.Error("returned while the process runs")
	}
}
