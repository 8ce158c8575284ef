package proc

import (
	"crypto/rand"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"rcd/internal/testing/await"
)

func TestMembersNeedNoEnvironment(t *testing.T) {
	cgroup := newCgroup(t)
	inCgroup := startIn(t, cgroup, nil, "sleep", "1000")
	shim := startIn(t, "", nil, "sh", "-c", "setpriv --pdeathsig KILL env -i setsid sleep 1000 & wait")
	other := startIn(t, "", nil, "sleep", "1000")
	await.True(t, "the child of the shim", func() bool {
		pids, err := Members([]Target{{Cgroup: cgroup}, {Above: shim}})
		return err == nil && len(pids) == 2 && pids[inCgroup.PID] && !pids[shim.PID] && !pids[other.PID]
	})
	if pids, err := Members([]Target{{Above: ID{PID: shim.PID, Start: shim.Start - 1}}, {}}); err != nil || len(pids) > 0 {
		t.Errorf("an earlier shim with the same PID has the processes %v, %v", pids, err)
	}
}

func TestMembersIncludeTheWholeContainer(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can create a PID namespace: run the tests as root")
	}
	mark := JobMarkName + "=" + rand.Text()
	first := exec.Command("sleep", "1000")
	first.Env, first.SysProcAttr = []string{mark}, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	joined := exec.Command("nsenter", "--pid", "--target", strconv.Itoa(first.Process.Pid), "sleep", "1000")
	defer func() { _, _, _ = first.Process.Kill(), joined.Wait(), first.Wait() }()
	if err := joined.Start(); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the second process", func() bool {
		pids, err := Members([]Target{{Marks: []string{mark}}})
		return err == nil && len(pids) == 2 && pids[first.Process.Pid] && !pids[joined.Process.Pid]
	})
}
