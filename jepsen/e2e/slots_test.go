package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestJobsWithoutAGPURunWhileAllGPUsAreHeld(t *testing.T) {
	t.Parallel()
	d, files := startDev(t, t.TempDir(), "--devices", "1"), t.TempDir()
	if err := os.WriteFile(filepath.Join(files, "data"), []byte("synced"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		line, want string
		fails      bool
	}{
		{line: "hold --ttl 1h --reason test --detach", want: "dev:gpu0"},
		{line: "run --gpus 0 --mem 256M --cpus 1 -- printenv RC_DEVICE", want: "dev:cpu/0"},
		{line: "run --gpus 0 --select host=dev --sync " + files + " -- cat data", want: "synced"},
		{line: "run --gpus 0 --each n=1-3 -- echo got{n}", want: "got3"},
		{line: "run --gpus 0 --explain", want: "dev:cpu/1  free"},
		{line: "hold --gpus 0 --ttl 1h --reason test --detach", want: "dev:cpu/0"},
		{line: "exec dev:cpu/0 -- echo inside", want: "inside"},
		{line: "describe dev:cpu/0", want: "test"},
		{line: "why dev:cpu/0", want: "was assigned"},
		{line: "devices --slots --select host=dev -o name", want: "dev:cpu/0\ndev:cpu/1\n"},
		{line: "run --select host=dev --no-wait -- true", want: "is free", fails: true},
		{line: "run --mem 1000T -- true", want: "the largest is dev with", fails: true},
		{line: "run --gpus 0 --cpus 9999 --sync " + files + " -- true", want: "the largest is dev with", fails: true},
		{line: "cp dev:cpu/0:" + files + "/data " + files + "/copy", want: "6 B"},
		{line: "drain dev --detach", want: "on cpu/0"},
		{line: "drain dev --deadline 0s -o name", want: "dev:gpu0\n"},
		{line: "why dev:cpu/0", want: "dev:cpu/0 is drained"},
	} {
		out, err := d.rc(strings.Fields(step.line)...)
		if (err != nil) != step.fails || !strings.Contains(out, step.want) || strings.Contains(out, "has no GPU") {
			t.Fatalf("rc %s: %v, want %q\n%s", step.line, err, step.want, out)
		}
	}
}
