// Package frameworks provides tests with a Python environment containing PyTorch and the other
// packages in requirements.txt. Assign these tests to the "frameworks" tier in scripts/tiers.
//
// The package never installs anything. scripts/frameworks builds the environment, puts it first in
// PATH, and runs the tests without external network access. Agents pass that PATH on to jobs.
//
// Start with Python.
package frameworks

import (
	"os"
	"path/filepath"
	"testing"
)

// Dir returns the directory of the virtual environment, which is emptied when a pinned version
// changes. Outside of scripts/frameworks, it skips the test.
func Dir(t testing.TB) string {
	t.Helper()
	dir := os.Getenv("RC_TEST_FRAMEWORKS")
	if dir == "" {
		t.Skipf("it needs the frameworks; run ./scripts/test --frameworks -run %s", t.Name())
	}
	return dir
}

// Python returns the path of the Python in Dir. Its frameworks use the CPU, and have no telemetry.
func Python(t testing.TB) string {
	t.Helper()
	return filepath.Join(Dir(t), "bin", "python")
}

// Packages returns the directory with the packages. With it in PYTHONPATH, a job's pip needs no index.
func Packages(t testing.TB) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(Dir(t), "lib", "python*", "site-packages"))
	if len(found) != 1 {
		t.Fatalf("the directories of packages are %q, want one; error %v", found, err)
	}
	return found[0]
}
