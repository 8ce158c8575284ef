package shim

import (
	"os"
	"os/exec"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// A daemon such as a tmux server starts processes with the environment of the job, outside of its
// cgroup and not below its shim.
func TestAProcessThatAnotherParentStartsForAJobEndsWithIt(t *testing.T) {
	h := start(t, config(t, []string{"sleep", "60"}))
	outsider := exec.Command("sleep", "60")
	outsider.Env = h.order.marks()
	if err := outsider.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = outsider.Process.Kill(), outsider.Wait() }()
	id, err := proc.Identify(outsider.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	poll.True(t, "it has its environment", func() bool {
		env, _ := os.ReadFile("/proc/" + strconv.Itoa(id.PID) + "/environ")
		return len(env) > 0
	})
	if err := proc.Signal(h.Status().Job, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndSignaled, 137, "")
	if proc.Alive(id) {
		t.Error("it runs after the result")
	}
}
