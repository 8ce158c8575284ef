package base

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// File returns a file of the base build. It skips the test if this copy of the repository does not contain
// the commit.
func File(t testing.TB, path string) string {
	t.Helper()
	root, commit, err := find()
	if err != nil {
		t.Skip(err)
	}
	text, err := git(root, "show", commit+":"+path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// Oldest returns the commit of the base build. It does not need the history of the repository.
func Oldest() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(root, "scripts/compat-base"))
	return strings.TrimSpace(string(text)), err
}

// Build builds rc and rcd of the base, and returns the directory with the programs. See Programs.
func Build(t testing.TB) (dir string) {
	t.Helper()
	commit, err := Oldest()
	if err == nil {
		dir, err = Programs(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// find returns the root directory of the repository and the commit of the base build.
func find() (root, commit string, err error) {
	if root, err = Root(); err != nil {
		return "", "", err
	}
	if commit, err = Oldest(); err != nil {
		return "", "", err
	}
	return root, commit, hasCommit(root, commit)
}

func git(dir string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", dir}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
