package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestSyncFilesSkipsLinksAndReportsAMissingFile(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "model"), filepath.Join(dir, "best")
	if err := errors.Join(os.WriteFile(file, []byte("weights"), 0o400), os.Symlink("nowhere", link)); err != nil {
		t.Fatal(err)
	}
	if err := SyncFiles([]string{file, link}); err != nil {
		t.Error(err)
	}
	if err := SyncFiles([]string{file, filepath.Join(dir, "gone")}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for a missing file", err)
	}
}
