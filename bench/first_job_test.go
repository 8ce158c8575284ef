package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var firstJobRuns = flag.Int("bench.first", 0, "how many new projects with torch and transformers to run; 0 measures nothing")

// firstJobProject writes a program that prints the CPU time of its process, which includes the
// installation before the exec, and of its shim.
const firstJobProject = `
printf 'torch\ntransformers\n' >requirements.txt
cat >main.py <<'END'
import os, torch, transformers

seconds = sum(os.times()[:4])
if "RC_JOB_ID" in os.environ:
    seconds += sum(map(int, open(f"/proc/{os.getppid()}/stat").read().rpartition(")")[2].split()[11:13])) / 100
print(f"{seconds:.3f}s", flush=True)
os._exit(0)
END
git init -q && git add . && git -c user.name=ann -c user.email=ann@example.com commit -qm first
`

// runIn returns the stdout of a command that must succeed.
func runIn(t *testing.T, dir string, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, nil, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd.Args, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// TestAFirstJob runs a new project twice with plain uv and twice through rc, with every wheel cached.
func TestAFirstJob(t *testing.T) {
	if *firstJobRuns == 0 {
		t.Skip("measures only with -bench.first N")
	}
	caches, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	// This is not the user's own uv cache, because a build makes the linked files read-only.
	t.Setenv("UV_CACHE_DIR", filepath.Join(caches, "rc-bench-uv"))
	t.Setenv("PYTHONDONTWRITEBYTECODE", "")
	shell := func(dir, script string) string {
		return runIn(t, dir, exec.CommandContext(t.Context(), "sh", "-ec", script))
	}
	python := shell("", "python3 -c 'import sys; print(sys._base_executable)'")
	const install = "uv pip install --quiet -r requirements.txt"
	installLocally := "uv venv --quiet --python '" + python + "'; " + install + " --python .venv"
	shell(localTree(t, firstJobProject), installLocally)

	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	args := []string{"run", "-n", "--mirror", "--setup", install + " --offline", "--env", "PATH=" + filepath.Dir(python) + ":/usr/bin:/bin"}
	for _, pair := range os.Environ() {
		if strings.HasPrefix(pair, "PIP_") || strings.HasPrefix(pair, "UV_CACHE_DIR=") {
			args = append(args, "--env", pair)
		}
	}
	servers := func() time.Duration {
		return usageOf(t, pidOf(t, c.Agent.DataDir)).cpu + usageOf(t, pidOf(t, c.Nodes[0].DataDir)).cpu
	}
	printed := func(out string) time.Duration {
		cpu, err := time.ParseDuration(out)
		if err != nil {
			t.Fatal(err)
		}
		return cpu
	}
	withRC := func(dir string) time.Duration {
		before := servers()
		cmd, _, _ := c.RC(t.Context(), append(args, "--", "python", "main.py")...)
		job := printed(runIn(t, dir, cmd))
		return job + cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime() + servers() - before
	}
	var uv, rc [2]figures // the first job and the next
	for round := range *firstJobRuns + 1 {
		local, remote := localTree(t, firstJobProject), localTree(t, firstJobProject)
		for i, prepare := range []string{installLocally + " --offline; ", ""} {
			plain, job := printed(shell(local, prepare+"exec .venv/bin/python main.py")), withRC(remote)
			t.Logf("project %d, job %d: uv %v, rc %v", round, i+1, plain, job)
			if round > 0 { // in the first one, the host installs uv
				uv[i], rc[i] = append(uv[i], plain), append(rc[i], job)
			}
		}
	}
	t.Logf("machine: %s", machine(t))
	for i, goal := range []struct {
		name   string
		atMost float64
	}{{"a first job", 1.5}, {"a warm job", 1.3}} {
		slices.Sort(uv[i])
		slices.Sort(rc[i])
		t.Logf("%s: uv %s; rc %s", goal.name, uv[i], rc[i])
		ratio := rc[i][*firstJobRuns/2].Seconds() / uv[i][*firstJobRuns/2].Seconds()
		t.Log(report.Goal(fmt.Sprintf("the CPU time of %s relative to uv", goal.name), ratio, goal.atMost))
	}
}
