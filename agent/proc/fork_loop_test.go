package proc

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
)

// forkLoop is a shell script that restarts itself in a new process and ends, repeatedly. Each
// process runs for about a millisecond, which is shorter than a scan of the process table. The loop
// ends when the file GO or the test process no longer exists.
const forkLoop = `[ -e "$GO" ] && kill -0 $TEST || exit; echo > "$GO.beat"; sh -c "$0" "$0" &`

// startForkLoops runs several fork loops and a main process until the returned file is removed.
func startForkLoops(t *testing.T, cgroup string) (main ID, keepFile string) {
	t.Helper()
	keepFile = filepath.Join(t.TempDir(), "go")
	if err := os.WriteFile(keepFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	line := `n=0; while [ $n -lt $LOOPS ]; do sh -c "$0" "$0" & n=$((n+1)); done; wait; echo > "$GO.begun"; exec sleep 60`
	main = startIn(t, cgroup, []string{"GO=" + keepFile, "LOOPS=" + strconv.Itoa(forkLoops), "TEST=" + strconv.Itoa(os.Getpid())}, "sh", "-c", line, forkLoop)
	t.Cleanup(func() { _ = os.Remove(keepFile) })
	await.True(t, "the start of the loop", func() bool { _, err := os.Stat(keepFile + ".begun"); return err == nil })
	return main, keepFile
}

// forkLoops is enough for every scan of the process table to miss one of them, without using all
// processors.
const forkLoops = 10

// beats reports whether a fork loop writes its file within the given time. This takes a few
// milliseconds, or much longer on a busy machine.
func beats(t *testing.T, keepFile string, within time.Duration) bool {
	t.Helper()
	if err := os.Remove(keepFile + ".beat"); err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(within); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if _, err := os.Stat(keepFile + ".beat"); err == nil {
			return true
		}
	}
	return false
}

func TestKillTreeEndsForkLoops(t *testing.T) {
	for _, c := range []struct {
		name   string
		cgroup bool
	}{{"by its cgroup", true}, {"by its process group", false}} {
		t.Run(c.name, func(t *testing.T) {
			target := Target{}
			if c.cgroup {
				target.Cgroup = newCgroup(t)
			}
			main, keepFile := startForkLoops(t, target.Cgroup)
			if !c.cgroup {
				target.Root = main
			}
			if !beats(t, keepFile, waitTimeout) {
				t.Fatal("the fork loops have ended before KillTree")
			}
			left, err := KillTree(context.Background(), target, 0)
			if err != nil || len(left) > 0 {
				t.Fatalf("left %+v, %v", left, err)
			}
			if beats(t, keepFile, 200*time.Millisecond) {
				t.Error("a fork loop is still running")
			}
		})
	}
}

// The main process may end and be reaped after SIGTERM while the rest of its group ignores SIGTERM. A
// single fork loop can escape all scans, so only its group identifies it.
func TestKillTreeKillsTheGroupOfAnEndedMainProcess(t *testing.T) {
	keepFile := filepath.Join(t.TempDir(), "go")
	if err := os.WriteFile(keepFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(keepFile) })
	const line = `trap "" TERM; sh -c "$0" "$0" & trap - TERM; while :; do sleep 0.01; done`
	main := startIn(t, "", []string{"GO=" + keepFile, "TEST=" + strconv.Itoa(os.Getpid())}, "sh", "-c", line, forkLoop)
	if !beats(t, keepFile, waitTimeout) {
		t.Fatal("the fork loop has not started")
	}
	left, err := KillTree(context.Background(), Target{Root: main}, 200*time.Millisecond)
	if err != nil || len(left) > 0 {
		t.Fatalf("left %+v, %v", left, err)
	}
	if beats(t, keepFile, 200*time.Millisecond) {
		t.Error("the fork loop is still running")
	}
}

// The leader of the test's own group is usually `go test`.
func TestGroupOfCallerIsNotOpened(t *testing.T) {
	leader, err := Identify(unix.Getpgrp())
	if err != nil {
		t.Skipf("the group of the test has no leader: %v", err)
	}
	if openGroup(leader) >= 0 {
		t.Errorf("the group of %v was opened like the group of a job", leader)
	}
}

func TestKillCgroupEndsForkLoops(t *testing.T) {
	cgroup := newCgroup(t)
	if _, err := os.Stat(filepath.Join(cgroup, "cgroup.kill")); err != nil {
		t.Skipf("this kernel cannot kill a cgroup: %v", err)
	}
	_, keepFile := startForkLoops(t, cgroup)
	killCgroup(cgroup)
	await.True(t, "an empty cgroup", func() bool { populated, err := cgroupPopulated(cgroup); return err == nil && !populated })
	if beats(t, keepFile, 200*time.Millisecond) {
		t.Error("a fork loop is still running")
	}
}
