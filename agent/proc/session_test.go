package proc

import (
	"context"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
)

// daemon starts a process with the given PID that leads a session, starts another process in it,
// and ends. It returns the second process.
func daemon(t *testing.T, pid int, env ...string) ID {
	t.Helper()
	if err := os.WriteFile(lastPID, []byte(strconv.Itoa(pid-1)), 0); err != nil {
		t.Skipf("this kernel does not let a pid be chosen: %v", err)
	}
	leader, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", "sleep 60 & exit 0"}, &syscall.ProcAttr{Env: env, Sys: &unix.SysProcAttr{Setsid: true}})
	if err != nil {
		t.Fatal(err)
	}
	if leader != pid {
		t.Skipf("PID %d is not available", pid)
	}
	var status unix.WaitStatus
	if _, err := unix.Wait4(leader, &status, 0, nil); err != nil {
		t.Fatal(err)
	}
	list, err := List()
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(list, func(p Process) bool { return p.Session == leader })
	if i < 0 {
		t.Fatal("the daemon is not running")
	}
	return list[i].ID
}

// The number of a session is the PID of its first process, and is reused when the session is empty.
// Its new processes do not belong to the job.
func TestReusedSessionNumberIsNotKilled(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	marks := []string{"RC_JOB_ID=j-7", "RC_JOB_MARK=x"}
	old := child(t, marks...)
	if err := Signal(old, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	reap(t, old)
	nextTick(t, old)
	other := daemon(t, old.PID)
	above := child(t) // a shim without child processes
	for name, c := range map[string]struct {
		target Target
		doubt  bool
	}{
		"the shim is dead": {Target{Root: old, Marks: marks}, true},
		"the shim lives":   {Target{Root: old, Above: above, Marks: marks}, false},
	} {
		found, err := Find(c.target)
		if err != nil || len(found) > 0 {
			t.Errorf("%s: found %+v, %v", name, found, err)
		}
		left, err := KillTree(context.Background(), c.target, time.Millisecond)
		named := slices.ContainsFunc(left, func(p Process) bool { return p.ID == other })
		if err != nil || named != c.doubt {
			t.Errorf("%s: left %+v, %v", name, left, err)
		}
	}
	if !Alive(other) {
		t.Errorf("%v was killed for a job whose session had the same number", other)
	}
}

func TestDoubtfulProcessIsReportedButNotSignalled(t *testing.T) {
	const mark = "RC_JOB_ID=j-proc-doubt"
	id, pids := start(t, "strip,wait", mark) // only the number of its session connects it with the job
	left, err := KillTree(context.Background(), Target{Root: id, Marks: []string{mark}}, time.Millisecond)
	if err != nil || len(left) != 1 || !slices.Contains(pids, left[0].PID) || len(running(pids)) != 1 {
		t.Fatalf("left %+v, %v; running of %v: %v", left, err, pids, running(pids))
	}
	if left, err = KillTree(context.Background(), Target{Root: id}, time.Millisecond); err != nil || len(left) > 0 {
		t.Fatalf("without another rule: left %+v, %v", left, err)
	}
}

// One process in the session has the environment of the job, so a process without it belongs to the
// job as well.
func TestSessionWithoutLeaderBelongsToJobByOneMember(t *testing.T) {
	marks := []string{"RC_JOB_ID=j-7", "RC_JOB_MARK=" + t.Name()}
	root, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", "sleep 61 & env -i sleep 62 & exit 0"},
		&syscall.ProcAttr{Env: append(marks, "PATH="+os.Getenv("PATH")), Sys: &unix.SysProcAttr{Setsid: true}})
	if err != nil {
		t.Fatal(err)
	}
	id, err := Identify(root)
	if err != nil {
		t.Fatal(err)
	}
	reap(t, id)
	await.True(t, "the commands of the session", func() bool { // before, they are shells
		list, err := List()
		var commands []string
		for _, p := range Describe(list) {
			if p.Session == root {
				commands = append(commands, p.Command)
			}
		}
		slices.Sort(commands)
		return err == nil && slices.Equal(commands, []string{"sleep 61", "sleep 62"})
	})
	target := Target{Root: id, Marks: marks}
	found, err := Find(target)
	if err != nil || len(found) != 2 {
		t.Errorf("found %+v, %v; want both", found, err)
	}
	if left, err := KillTree(context.Background(), target, time.Millisecond); err != nil || len(left) > 0 {
		t.Errorf("left %+v, %v", left, err)
	}
}
