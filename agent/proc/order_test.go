package proc

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/await"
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
