package workdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyRealFilesBelowAMountPointCauseAWarning(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"data/.gitkeep", "database", "runs/notes", "runs/out/a/model"} {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := HiddenFiles(t.Context(), dir, []string{"data", "missing", "runs/out"})
	if len(got) != 1 || !strings.Contains(got[0], "runs/out/a/model") {
		t.Errorf("got %q, want one warning about the model", got)
	}
}
