package agent

import (
	"os"
	"path/filepath"
	"testing"
)

// A record names a program to run, so no other user may supply one.
func TestOnlyTheAgentsOwnMemoryDirectoryCounts(t *testing.T) {
	data := t.TempDir()
	var m memoryDir
	path, err := m.create(data)
	if err != nil {
		t.Skip("no tmpfs is usable here: ", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(path) })
	if found, other := findMemoryDir(data), findMemoryDir(t.TempDir()); found != path || other != "" {
		t.Fatalf("found %q, and %q for another data directory; want only %q", found, other, path)
	}
	wantNone := func(what string) {
		t.Helper()
		if found, kept := findMemoryDir(data), m.get(); found != "" || kept != "" {
			t.Errorf("%s is accepted: found %q, kept %q", what, found, kept)
		}
	}
	if os.Chown(path, os.Geteuid()+1, -1) == nil { // only root can
		wantNone("another user's directory")
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Dir(data), path); err != nil {
		t.Fatal(err)
	}
	wantNone("a link")
}
