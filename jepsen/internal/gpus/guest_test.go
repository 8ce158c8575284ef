package gpus

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The token of the tests only claims its name, so it is in no group.
func TestOthersCanOnlyFetchTheirFilesFromAHostWithoutGuests(t *testing.T) {
	t.Parallel()
	h := Start(t, NewDriver(t), Options{})
	h.WaitState("ready", "gpu0")
	project, work, to := t.TempDir(), t.TempDir(), t.TempDir()
	must(t, os.WriteFile(filepath.Join(project, "train.sh"), []byte("echo weights >model.pt"), 0o644))
	synced := h.MustRC("run", "--detach", "--sync", project, "--", "sh", "train.sh")
	plain := h.MustRC("run", "--detach", "--cwd", work, "--", "sh", project+"/train.sh")
	h.MustRC("wait", synced, plain)
	h.MustRC("group", "set", "vision", "--members", "ann", "--hosts", "box", "--guests", "none")

	for _, job := range []string{synced, plain} {
		h.MustRC("cp", job+":model.pt", filepath.Join(to, job))
		if text, err := os.ReadFile(filepath.Join(to, job)); string(text) != "weights\n" {
			t.Errorf("%s: copied %q, error %v", job, text, err)
		}
	}
	if list := h.MustRC("files", synced); !strings.Contains(list, "model.pt") {
		t.Errorf("rc files: %s", list)
	}
	for _, args := range [][2]string{
		{"box:" + h.Config, to}, {h.Config, "box:gpu0:new"},
		{synced + ":" + h.Config, to}, {h.Config, synced + ":new"},
		{plain + ":" + h.Config, to}, {h.Config, plain + ":new"},
	} {
		_, stderr, code := h.RC("cp", args[0], args[1])
		if code == 0 || !strings.Contains(stderr, "group vision") {
			t.Errorf("rc cp %q: exit code %d, %s", args, code, stderr)
		}
	}
}
