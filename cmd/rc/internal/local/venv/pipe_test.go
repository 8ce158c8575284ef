//go:build linux

package venv

import (
	"path/filepath"
	"syscall"
	"testing"
)

func TestReadDoesNotWaitForAPipe(t *testing.T) {
	dir := tree(t, map[string]string{site + "a-1.dist-info/INSTALLER": "", site + "b-1.dist-info/METADATA": "Name: b\nVersion: 1\n"})
	for _, name := range []string{"METADATA", "direct_url.json", "top_level.txt"} {
		if err := syscall.Mkfifo(filepath.Join(dir, site, "a-1.dist-info", name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	env := Read(dir)
	if got, want := summary(env), "a 1 direct; b 1 index"; got != want || len(env.Warnings) != 1 {
		t.Errorf("got %q with warnings %q, want %q with one warning", got, env.Warnings, want)
	}
}
