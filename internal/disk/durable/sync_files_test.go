package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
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

// A power failure would otherwise lose a new directory, with files whose host has deleted its copy.
func TestSyncFilesFlushesEveryDirectoryOnTheWay(t *testing.T) {
	var flushed sync.Map
	file := filepath.Join("results", "j-1", "out", "model")
	err := syncFiles([]string{file}, func(path string) error {
		flushed.Store(path, true)
		if path == "." {
			return errors.New("a read-only file system")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	for _, path := range []string{file, filepath.Dir(file), filepath.Join("results", "j-1"), "results", "."} {
		if _, ok := flushed.Load(path); !ok {
			t.Errorf("%s was not flushed", path)
		}
	}
}
