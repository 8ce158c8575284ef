package same

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/frameworks"
	"rcd/jepsen/e2e"
)

// script plays a scenario. The laptop's clock is nine hours ahead of the host's.
const script = `export TZ=Asia/Tokyo LANG=C.UTF-8
[ "$(date +%z)" = +0900 ] || { echo "install tzdata"; exit 1; }
$INIT && git init -q && git add . && git -c user.name=ann -c user.email=ann@example.org commit -qm start || exit
here() { "$@" || echo "= failed: $*"; }
run() { $RUN "$@" || echo "= failed: $*"; }
. ./steps.sh
exit 0
`

// playLimit stops a scenario that hangs.
const playLimit = 10 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// play runs a scenario in a new home directory, and returns its output.
func play(t *testing.T, scenario fs.FS, env ...string) string {
	t.Helper()
	home := t.TempDir()
	project := filepath.Join(home, "project")
	must(t, os.CopyFS(project, scenario))
	ctx, cancel := context.WithTimeout(t.Context(), playLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir = project
	cmd.Env = slices.Concat(env, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=" + t.TempDir()})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Minute
	// Apart from stdout, so that a progress bar cannot hide the start of a fact.
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	t.Logf("stdout:\n%s\nstderr:\n%s", out, &stderr)
	must(t, err)
	return string(out) + "\n" + stderr.String()
}

// jobID matches the IDs in the names of files. They depend on how many copies rc has run.
var jobID = regexp.MustCompile(`\bj-\d+`)

// factsOf returns the lines of an output that are compared.
func factsOf(output string) (facts []string) {
	for line := range strings.Lines(output) {
		if fact, ok := strings.CutPrefix(line, "= "); ok {
			facts = append(facts, jobID.ReplaceAllString(strings.TrimSpace(fact), "j-N"))
		}
	}
	return facts
}

// playLocally returns the facts of a scenario without rc. They depend only on its files and on the
// packages, so they are cached with the packages.
func playLocally(t *testing.T, scenario fs.FS) []string {
	t.Helper()
	cached := filepath.Join(frameworks.Dir(t), "local-"+digest(t, scenario))
	if output, err := os.ReadFile(cached); err == nil {
		return factsOf(string(output))
	}
	output := play(t, scenario, "INIT=true")
	facts := factsOf(output)
	if len(facts) == 0 || strings.Contains(output, "= failed: ") {
		t.Fatalf("the scenario does not work without rc: %q", facts)
	}
	partial := fmt.Sprint(cached, ".", os.Getpid())
	must(t, os.WriteFile(partial, []byte(output), 0o644))
	must(t, os.Rename(partial, cached))
	return facts
}

// digest identifies the files of a scenario, and the script that plays it.
func digest(t *testing.T, scenario fs.FS) string {
	t.Helper()
	all := []byte(script)
	must(t, fs.WalkDir(scenario, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(scenario, path)
		all = fmt.Appendf(all, "%q %q\n", path, content)
		return err
	}))
	return fmt.Sprintf("%x", sha256.Sum256(all))
}

// playThroughRC returns the output of a scenario whose jobs run on a new cluster, between two scripts.
func playThroughRC(t *testing.T, scenario fs.FS, bin e2e.Binaries, first, then string) string {
	t.Helper()
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: 2})
	if !c.Separate() {
		t.Fatal("the host would see the laptop's files, because it cannot have its own mounts")
	}
	c.Share(frameworks.Dir(t))
	useUTC := exec.Command("sh", "-c", `[ "$(date +%z)" = +0000 ] || mount --bind /usr/share/zoneinfo/UTC /etc/localtime`)
	useUTC.Env = []string{"PATH=" + os.Getenv("PATH")}
	must(t, c.Agent.Run(useUTC))
	dir := t.TempDir()
	must(t, os.CopyFS(dir, scenario))
	steps, err := fs.ReadFile(scenario, "steps.sh")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "steps.sh"), []byte(first+"\n"+string(steps)+then), 0o644))
	return play(t, os.DirFS(dir), append(c.Env(e2e.ClientToken), "INIT=rc init", "RUN=rc run --")...)
}
