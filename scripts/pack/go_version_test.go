//go:build unix

package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
)

// fakeGo is a Go of $VERSION for macOS. A build writes a text file, and exits with $BUILD_CODE.
const fakeGo = `#!/bin/sh
case "$1 $2" in
"env GOVERSION") echo "$VERSION" ;;
"env GOOS") echo darwin ;;
"build -o") echo built >"$3"; exit $BUILD_CODE ;;
esac
`

func TestAnOldGoBuildsWithAWarningAndMakesNoRelease(t *testing.T) {
	tools := t.TempDir()
	if err := exe.Write(filepath.Join(tools, "go"), fakeGo); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	t.Setenv("RC_VERSION", "")
	for version, fixed := range map[string]bool{
		"go1.9.20":                      false,
		"go1.26.12":                     false,
		"go1.27":                        false,
		"go1.27rc9":                     false,
		"go1.27.0":                      false,
		"go1.27.4":                      false,
		"go1.27.4-X:nodwarf5":           false,
		"go1.27.4 (Red Hat 1.27.9-1)":   false,
		"go1.27-devel_9a2b3c Tue Oct 7": false,
		"devel go1.27-9a2b3c Tue Oct 7": false,
		"devel +9a2b3c":                 false,
		"":                              false,
		"go1.27.5":                      true,
		"go1.27.5-X:nodwarf5":           true,
		"go1.27.5 X:boringcrypto":       true,
		"go1.27.10":                     true,
		"go1.28rc1":                     true,
		"go1.28.0":                      true,
		"go1.28-devel_9a2b3c Tue Oct 6": true,
		"devel go1.28-9a2b3c Tue Oct 6": true,
		"go1.100.0":                     true,
		"go2.0.0":                       true,
	} {
		t.Run(version, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("VERSION", version)
			t.Setenv("RC_BUILD_DIR", dir)
			t.Setenv("RC_RELEASE_DIR", filepath.Join(dir, "dist"))
			expect := func(code int, script string, args ...string) {
				t.Helper()
				cmd := exec.Command(filepath.Join("..", script), args...)
				var stderr strings.Builder
				cmd.Stderr = &stderr
				err := cmd.Run()
				if cmd.ProcessState.ExitCode() != code {
					t.Errorf("%s: %v, want exit code %d\n%s", script, err, code, &stderr)
				}
				if advises := strings.Contains(stderr.String(), "GOTOOLCHAIN=go1.27.5"); advises == fixed {
					t.Errorf("%s prints %q; want advice: %t", script, &stderr, !fixed)
				}
			}

			t.Setenv("BUILD_CODE", "0")
			expect(0, "build")
			if _, err := os.Stat(filepath.Join(dir, "rc")); err != nil {
				t.Error(err)
			}

			t.Setenv("BUILD_CODE", "42") // ends a release that has reached the compiler
			if fixed {
				expect(42, "release", "1.0.0", "darwin/arm64")
				return
			}
			expect(1, "release", "1.0.0", "darwin/arm64")
			if _, err := os.Stat(filepath.Join(dir, "dist")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the refused release has created its directory: %v", err)
			}
		})
	}
}
