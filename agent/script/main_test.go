package script

import (
	"context"

	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/testing/exe"
	"rcd/internal/testing/tiers"
)

func TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }

// testRunner runs programs with PATH as their environment.
func testRunner(t *testing.T) *Runner {
	t.Helper()
	boot, err := proc.BootID()
	if err != nil {
		t.Fatal(err)
	}
	env := func(context.Context, Script) ([]string, error) { return []string{"PATH=" + os.Getenv("PATH")}, nil }
	return NewRunner(t.TempDir(), boot, env, slog.New(slog.DiscardHandler))
}

// executableFile writes a shell script and returns its path.
func executableFile(t *testing.T, path, body string) string {
	t.Helper()
	if err := exe.Write(path, "#!/bin/sh\n"+body+"\n"); err != nil {
		t.Fatal(err)
	}
	return path
}

// identify returns the processes whose pids are in a file, one a line.
func identify(t *testing.T, path string) (ids []proc.ID) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for pid := range strings.FieldsSeq(string(data)) {
		n, err := strconv.Atoi(pid)
		if err != nil {
			t.Fatal(err)
		}
		id, err := proc.Identify(n)
		if errors.Is(err, proc.ErrGone) {
			continue
		}
		if err != nil {
			t.Fatalf("process %d: %v", n, err)
		}
		t.Cleanup(func() { _ = proc.Signal(id, unix.SIGKILL) })
		ids = append(ids, id)
	}
	return ids
}

func exists(elem ...string) bool {
	_, err := os.Stat(filepath.Join(elem...))
	return err == nil
}

func lines(path string) int {
	data, _ := os.ReadFile(path)
	return strings.Count(string(data), "\n")
}
