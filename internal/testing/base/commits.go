package base

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Root returns the root directory of the repository that contains the working directory.
func Root() (string, error) {
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "scripts/released")); err == nil {
			return root, nil
		}
	}
	return "", errors.New("no scripts/released above the working directory")
}

// Released returns the commits in scripts/released, oldest first.
func Released() ([]string, error) {
	root, err := Root()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(root, "scripts/released"))
	if err != nil {
		return nil, err
	}
	var commits []string
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		commits = append(commits, strings.Fields(line)...)
	}
	if len(commits) == 0 {
		return nil, errors.New("scripts/released lists no commit")
	}
	return commits, nil
}

// Previous returns the newest released commit. Only its programs can run beside the current ones.
func Previous() (string, error) {
	commits, err := Released()
	if err != nil {
		return "", err
	}
	return commits[len(commits)-1], nil
}

// Earlier returns the base and the released commits before Previous, oldest first.
func Earlier() ([]string, error) {
	oldest, err := Oldest()
	if err != nil {
		return nil, err
	}
	commits, err := Released()
	if err != nil {
		return nil, err
	}
	return append([]string{oldest}, commits[:len(commits)-1]...), nil
}

// Checkout writes the files of a commit to dir, which must be empty or missing.
func Checkout(commit, dir string) error {
	root, err := Root()
	if err == nil {
		err = hasCommit(root, commit)
	}
	if err == nil {
		_, err = git(root, "clone", "--quiet", "--shared", "--no-checkout", ".", dir)
	}
	if err == nil {
		_, err = git(dir, "checkout", "--quiet", commit)
	}
	return err
}

// Programs builds rc and rcd of a commit without cgo, and returns the directory that contains them. It is in
// the user's cache, so later calls use the programs again, also those of other processes.
func Programs(commit string) (dir string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	dir = filepath.Join(cache, "rc-compat-base", commit)
	if hasPrograms(dir) {
		return dir, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return "", err
	}
	work, err := os.MkdirTemp(filepath.Dir(dir), "building-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	source, built := filepath.Join(work, "source"), filepath.Join(work, "bin")
	if err := Checkout(commit, source); err != nil {
		return "", err
	}
	build := exec.Command("go", "build", "-C", source, "-o", built+"/", "./cmd/rc", "./cmd/rcd")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %.12s: %w\n%s", commit, err, out)
	}
	if err := os.Rename(built, dir); err != nil && !hasPrograms(dir) { // another process may have been faster
		return "", err
	}
	return dir, nil
}

func hasPrograms(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "rcd"))
	return err == nil
}

func hasCommit(root, commit string) error {
	if _, err := git(root, "cat-file", "-e", commit+"^{commit}"); err != nil {
		return fmt.Errorf("this copy of the repository does not contain the commit %.12s; run: git fetch --unshallow (%w)", commit, err)
	}
	return nil
}
