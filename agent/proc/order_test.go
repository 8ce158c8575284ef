package proc

import (
	"context"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/await"
)

// A shell runs its next command if the current one is killed before the shell.
func TestKilledShellDoesNotRunNextCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "late")
	for range 60 {
		cmd := exec.Command("sh", "-c", "sleep 60; echo late >> "+file)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		root, err := Identify(cmd.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		await.True(t, "the command of the shell", func() bool {
			found, err := Find(Target{Root: root})
			return err == nil && len(found) == 2
		})
		done := make(chan struct{})
		go func() { defer close(done); _ = cmd.Wait() }()
		if left, err := KillTree(context.Background(), Target{Root: root}, 10*time.Second); err != nil || len(left) > 0 {
			t.Fatal(left, err)
		}
		<-done
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("the next command ran")
	}
}

func TestTheCommandsOfATrapGetNoSIGTERMWhileItRuns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "saved")
	// The first sleep lasts for several scans. The second one outlives the shell, and would use up the grace time.
	// Until its exec, it has the handler of the shell.
	const started = `until read -r name </proc/$!/comm && [ $name = sleep ]; do :; done`
	cmd := exec.Command("sh", "-c", `trap '(sleep 0.3 && echo >"$0"); sleep 600 & `+started+`; sleep 0.1; exit' TERM; sleep 600 & wait`, file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	root, err := Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	await.True(t, "the command of the shell", func() bool {
		found, _ := Find(Target{Root: root})
		return slices.ContainsFunc(found, func(p Process) bool { return p.Command == "sleep" })
	})
	done := make(chan struct{})
	go func() { defer close(done); _ = cmd.Wait() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if left, err := KillTree(ctx, Target{Root: root}, time.Hour); err != nil || len(left) > 0 {
		t.Fatal(left, err)
	}
	<-done
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the trap was interrupted: %v", err)
	}
}

func TestTheOrderOfPIDsHoldsWhenTheKernelBeginsAgain(t *testing.T) {
	for name, c := range map[string]struct {
		pid, last, limit uint64
		want             bool
	}{
		"later":                      {1001, 1000, 32768, true},
		"the last one":               {1000, 1000, 32768, false},
		"earlier":                    {999, 1000, 32768, false},
		"later, in the next round":   {301, 32760, 32768, true},
		"earlier, in the last round": {32760, 301, 32768, false},
		"later, without a limit":     {1001, 1000, math.MaxUint64, true},
		"earlier, without a limit":   {999, 1000, math.MaxUint64, false},
		"without a last one":         {1001, 0, 32768, false},
	} {
		if got := assignedAfter(c.pid, c.last, c.limit); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
