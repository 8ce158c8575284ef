// Package testbuild compiles the binaries that tests run. ./scripts/test builds them all before any
// test starts, so that the compiler does not starve running test clusters of CPU time. With plain
// go test, binaries are built on demand.
//
// Start with Program. internal/testing/tiers lists the binaries that are built in advance.
package testbuild

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/testing/exe"
)

// Variable is the environment variable with the directory of what was built in advance.
const Variable = "RC_TEST_BUILDS"

// Release is the name for Find of the directory that scripts/release has written for this system,
// with the version ReleaseVersion.
const (
	Release        = "release"
	ReleaseVersion = "0.12.0" // as in the documentation
)

// Program writes the main package pkg to the file out, compiled without cgo and with more flags of
// go build.
func Program(out, pkg string, flags ...string) error {
	if path, ok := Find(Name(pkg, flags...)); ok {
		return exe.Copy(path, out)
	}
	build := exec.Command("go", slices.Concat([]string{"build", "-o", out}, flags, []string{pkg})...)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", strings.Join(append([]string{pkg}, flags...), " "), err, text)
	}
	return nil
}

// Name returns the name that a program has in the directory of Variable.
func Name(pkg string, flags ...string) string {
	return url.QueryEscape(strings.Join(append([]string{pkg}, flags...), " "))
}

// Find returns the path of a file or directory that was built in advance. Tests must not change it.
func Find(name string) (path string, ok bool) {
	dir := os.Getenv(Variable)
	if dir == "" {
		return "", false
	}
	path = filepath.Join(dir, name)
	_, err := os.Stat(path)
	return path, err == nil
}
