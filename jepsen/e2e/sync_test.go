package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestJobRunsInACopyOfTheLocalDirectory(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	dir, back := t.TempDir(), t.TempDir()
	bulk(t, filepath.Join(dir, "data"), 5_000_000)
	for name, text := range map[string]string{".gitignore": "*.tmp\n", "a.tmp": "", "train.sh": "ls; wc -c < data; echo model > result\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const want = "data\ntrain.sh\n5000000"
	if got := strings.TrimSpace(c.MustRC("run", "-n", "-d", "box:gpu0", "--sync", dir, "--", "sh", "train.sh")); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	job := strings.TrimSpace(c.MustRC("run", "-n", "-d", "box:gpu0", "--sync", dir, "--detach", "--", "sh", "train.sh"))
	c.MustRC("wait", job, "--timeout", "1m")
	c.MustRC("cp", "-q", job+":result", back)
	if text, err := os.ReadFile(filepath.Join(back, "result")); string(text) != "model\n" {
		t.Errorf("%q, %v", text, err)
	}
}

// The files are too large for a bundle, so rc copies them to the host. The job must not start with half of
// them, and start exactly once.
func TestJobWithFilesSurvivesAKilledLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	c.MustRC("settings", "max_bundle_bytes", "1000000")
	dir := t.TempDir()
	size := copySize()
	want := bulk(t, filepath.Join(dir, "data"), size)
	cmd, stdout, stderr := c.RC(ctx, "run", "-n", "-d", "box:gpu0", "--sync", dir, "--", "sha256sum", "data")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	c.Eventually("some of the files on the host", func() error {
		jobs := c.MustRC("jobs", "-o", "jsonl")
		if !strings.Contains(jobs, `"kind":"copy"`) {
			return os.ErrNotExist
		}
		return nil
	})
	old := c.Leader()
	old.End(syscall.SIGKILL)
	err := cmd.Wait()
	old.Start(t)
	if err != nil || !strings.HasPrefix(stdout.String(), want) {
		t.Errorf("%v, %s%s", err, stdout, stderr)
	}
}
