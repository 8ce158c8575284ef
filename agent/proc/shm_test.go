package proc

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSharedMemoryThatAnotherProgramUsesStays(t *testing.T) {
	dir := t.TempDir()
	stays := map[string]bool{"left": false, "tree/a/left": false, "foreign": true, "tree/foreign": true, "open": true, "mapped": true, "set/0": true, "set/1": true, "set/2": true}
	for name := range stays {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("data"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	open := func(name string) *os.File {
		file, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = file.Close() })
		return file
	}
	open("set/1")
	if file := open("open"); createdBefore(file, time.Now().Add(-time.Hour)) || !createdBefore(file, time.Now().Add(time.Second)) {
		t.Error("wrong age of a new file")
	}
	mapped := open("mapped")
	page, err := unix.Mmap(int(mapped.Fd()), 0, 4, unix.PROT_READ, unix.MAP_SHARED)
	if err = errors.Join(err, mapped.Close()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(page) }()
	removeUnused(dir, func(file *os.File) bool { return filepath.Base(file.Name()) != "foreign" })
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
			t.Errorf("%s: %v; want it to stay: %v", name, err, want)
		}
	}
}

func TestALinkThatReplacesADirectoryRemovesNoSharedMemoryOfOthers(t *testing.T) {
	dir := t.TempDir()
	own, pipe, foreign := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "c")
	for _, sub := range []string{own, pipe, foreign} {
		if err := errors.Join(os.Mkdir(sub, 0o700), os.WriteFile(filepath.Join(sub, "data"), []byte("data"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	removeUnused(dir, func(file *os.File) bool {
		if filepath.Dir(file.Name()) != foreign {
			return true
		}
		if err := errors.Join(os.Rename(own, own+".old"), os.Symlink("c", own), os.RemoveAll(pipe), unix.Mkfifo(pipe, 0o600)); err != nil {
			t.Error(err)
		}
		return false
	})
	if _, err := os.Stat(filepath.Join(foreign, "data")); err != nil {
		t.Error(err)
	}
}
