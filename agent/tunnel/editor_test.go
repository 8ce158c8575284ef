package tunnel

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestVSCodeFindsOnlyTheServerOfItsLease(t *testing.T) {
	home := filepath.Join(t.TempDir(), "[ann]")
	dir := filepath.Join(home, ".vscode-server", "cli", "servers", "Stable-1")
	if err := os.MkdirAll(filepath.Join(dir, "server"), 0o700); err != nil {
		t.Fatal(err)
	}
	// connect returns the log of the server that VS Code uses in a lease, and starts one if there is none.
	connect := func(lease string, pid int) string {
		t.Helper()
		if err := selectEditorServers(home, lease, 0, func() (map[int]bool, error) { return map[int]bool{pid: true}, nil }); err != nil {
			t.Fatal(err)
		}
		if log, err := os.ReadFile(filepath.Join(dir, "log.txt")); err == nil {
			if text, _ := os.ReadFile(filepath.Join(dir, "pid.txt")); string(text) != strconv.Itoa(pid) {
				t.Errorf("lease %s has the server %s", lease, text)
			}
			return string(log)
		}
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "log.txt"), []byte(lease), 0o600), os.WriteFile(filepath.Join(dir, "pid.txt"), []byte(strconv.Itoa(pid)), 0o600)); err != nil {
			t.Fatal(err)
		}
		return "new"
	}
	const ended = 1<<22 + 1 // above the highest PID
	pids := map[string]int{"a": os.Getpid(), "b": os.Getppid(), "c": ended}
	for i, step := range [][2]string{{"a", "new"}, {"a", "a"}, {"b", "new"}, {"a", "a"}, {"c", "new"}, {"b", "b"}, {"b", "b"}} {
		if got := connect(step[0], pids[step[0]]); got != step[1] {
			t.Errorf("step %d: lease %s has the server %q, want %q", i, step[0], got, step[1])
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 4 { // the download, the files of b, and the log of a
		t.Errorf("left %v, %v", left, err)
	}
}

func TestASessionWaitsOnlyForTheTurnOfAnotherLease(t *testing.T) {
	path := filepath.Join(t.TempDir(), "turn")
	synctest.Test(t, func(t *testing.T) {
		for i, step := range []struct {
			lease     string
			age, wait time.Duration
		}{{"a", 0, 0}, {"a", 0, 0}, {"b", time.Second, editorTurn - time.Second}, {"a", time.Hour, 0}, {"b", -time.Hour, editorTurn}} {
			begun := time.Now()
			if err := os.Chtimes(path, begun, begun.Add(-step.age)); err != nil && i > 0 {
				t.Fatal(err)
			}
			done, err := awaitTurn(path, step.lease, editorTurn)
			if err != nil {
				t.Fatal(err)
			}
			done()
			if time.Since(begun) != step.wait {
				t.Errorf("step %d has waited %v, want %v", i, time.Since(begun), step.wait)
			}
		}
	})
}
