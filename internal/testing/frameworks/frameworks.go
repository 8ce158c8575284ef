// Package frameworks gives a test the Python that has PyTorch and the other packages of
// requirements.txt. Assign such a test to the tier frameworks in scripts/tiers.
//
// It never installs anything. scripts/frameworks does that, and then starts the test program in a
// network without a way out, with the environment first in PATH. Agents pass that PATH on to jobs.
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
