package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestLinksDoNotRedirectWritesToTheDirectoryOfALease(t *testing.T) {
	outside, dir := t.TempDir(), t.TempDir()
	linked := filepath.Join(t.TempDir(), "lease")
	if err := errors.Join(os.Symlink(outside, linked), os.Symlink(filepath.Join(outside, "file"), filepath.Join(dir, "jobs.tmp"))); err != nil {
		t.Fatal(err)
	}
	if writeTrees(dir, nil, nil) == nil || writeTrees(linked, nil, nil) == nil || makeRunDir(linked, nil) == nil {
		t.Error("a link was accepted")
	}
	if written, err := os.ReadDir(outside); err != nil || len(written) > 0 {
		t.Errorf("written outside: %v, error %v", written, err)
	}
}

func TestRemovingALeaseDirectoryFollowsNoLink(t *testing.T) {
	target, link := t.TempDir(), filepath.Join(t.TempDir(), "lease")
	if err := os.Mkdir(filepath.Join(target, "run"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if err := removeLeaseDir(link); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(target, "run")); err != nil {
		t.Error(err)
	}
}
