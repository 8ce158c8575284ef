package lastline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestTheLineIsAddedAsALineOfItsOwn(t *testing.T) {
	for before, want := range map[string]string{"": "end\n", "a\n": "a\nend\n", "50%": "50%\nend\n"} {
		dir := t.TempDir()
		path := filepath.Join(dir, "out")
		err := errors.Join(os.WriteFile(path, []byte(before), 0o600), Request(dir, "j-1", path), Append(dir, "j-1", "end"))
		if got, _ := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
		if err := Append(dir, "j-2", "end"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("another job: %v", err)
		}
	}
}

func TestOnlyAnOrdinaryFileGetsTheLine(t *testing.T) {
	open, err := os.Create(filepath.Join(t.TempDir(), "open"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = open.Close() }()
	for _, path := range []string{os.DevNull, "/proc/self/comm", fmt.Sprint("/proc/self/fd/", open.Fd()), open.Name() + "-missing"} {
		dir := t.TempDir()
		if err := Request(dir, "j-1", path); err != nil {
			t.Fatal(err)
		}
		if Append(dir, "j-1", "end") == nil {
			t.Errorf("%s has got the line", path)
		}
	}
}
