package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/internal/testing/await"
	"rcd/internal/testing/testbuild"
)

const (
	root = "../.." // the directory of the project
	// version is that of the release under test, as in the documentation.
	version = testbuild.ReleaseVersion
)

// releases is the directory of the release, which TestMain creates and removes.
var releases string

// built builds the release once.
var built = sync.OnceValue(func() error {
	if dir, ok := testbuild.Find(testbuild.Release); ok {
		return os.CopyFS(releases, os.DirFS(dir))
	}
	return release(releases, "linux/"+runtime.GOARCH)
})

// release writes the archives for some systems, and their checksums.
func release(dir string, systems ...string) error {
	cmd := exec.Command("scripts/release", append([]string{version}, systems...)...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "RC_RELEASE_DIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("scripts/release: %w\n%s", err, out)
	}
	return nil
}

// unpacked returns the directory of an unpacked release, which belongs to the test.
func unpacked(t *testing.T) string {
	t.Helper()
	if err := built(); err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("rc_%s_linux_%s", version, runtime.GOARCH)
	dir := t.TempDir()
	run(t, dir, "tar", "-xzf", filepath.Join(releases, name+".tar.gz"))
	return filepath.Join(dir, name)
}

// run runs a command and returns its stdout without the last line break. An error ends the test.
func run(t testing.TB, dir, program string, args ...string) string {
	t.Helper()
	out, err := try(dir, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// commandTimeout limits one command, such as the build of an image on a busy machine.
const commandTimeout = 3 * time.Minute

func try(dir, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	timeout := time.AfterFunc(commandTimeout, func() { _ = cmd.Process.Kill() })
	defer timeout.Stop()
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", program, strings.Join(args, " "), err, out, messages.String())
	}
	return strings.TrimSpace(string(out)), err
}

// polling is for checks that run a command in a container.
var polling = await.Poll{Timeout: 2 * time.Minute, Interval: 200 * time.Millisecond}

// needDocker skips a test if no Docker engine runs, or if the user is not root.
func needDocker(t testing.TB) {
	t.Helper()
	if _, err := try("", "docker", "info"); err != nil {
		t.Skipf("no Docker engine runs here: %v", err)
	}
}
