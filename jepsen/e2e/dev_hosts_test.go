package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestDevStartsHostsWithTheirOwnDirectories(t *testing.T) {
	t.Parallel()
	data, project := t.TempDir(), t.TempDir()
	writeText(t, filepath.Join(project, "input"), "")
	var d *devCluster
	start := func(flags ...string) {
		d = startDev(t, data, append(flags, "--controllers", "1", "--devices", "1")...)
	}
	want := func(text string, args ...string) {
		t.Helper()
		if out, err := d.rc(args...); err != nil || !strings.Contains(out, text) {
			t.Fatalf("rc %q: %v, want %q\n%s", args, err, text, out)
		}
	}
	start()
	want(filepath.Join(data, "agent", "files"), "run", "-n", "--sync", project, "--", "pwd")
	d.interrupt()

	start("--hosts", "3")
	want("dev2:gpu0\ndev3:gpu0\ndev:gpu0\n", "devices", "-o", "name")
	want(filepath.Join(data, "agent2", "files"), "run", "-n", "-d", "dev2:gpu0", "--sync", project, "--", "sh", "-c", "pwd; touch result")
	var jobs []int
	for _, device := range []string{"dev:gpu0", "dev2:gpu0", "dev3:gpu0"} {
		jobs = append(jobs, startSleeperOn(t, d, device))
	}
	d.interrupt()
	wantNothingLeft(t, d, jobs...)

	// A host that is left out keeps its files.
	start()
	if n := len(d.line.Processes); n != 2 {
		t.Errorf("%d processes, want a controller and an agent", n)
	}
	want("dev:gpu0", "run", "--", "printenv", "RC_DEVICE")
	d.interrupt()
	start("--hosts", "2")
	want("", "cp", "j-2:result", t.TempDir())
}
