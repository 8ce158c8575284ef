package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// withoutPython returns a value of --env for jobs whose builds need no seconds for a virtual environment.
func (c *Cluster) withoutPython(t *testing.T) string {
	dir := c.SharedDir()
	for _, name := range []string{"sh", "bash", "cat", "cp", "mkdir", "chmod", "sleep", "head", "rm", "touch", "true"} {
		program, err := exec.LookPath(name)
		if err == nil {
			err = os.Symlink(program, filepath.Join(dir, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return "PATH=" + dir
}

// toolSetup installs the script "tool", and compiles ext.c in the project.
const toolSetup = `cp tool "$RC_ENV/bin/"; chmod +x "$RC_ENV/bin/tool"; mkdir -p build; cp ext.c build/ext.so`

// toolProject returns a project for toolSetup, and the start of a command line for its jobs.
func (c *Cluster) toolProject(t *testing.T) (d *desk, run func(...string) []string) {
	d, path := c.desk(t), c.withoutPython(t)
	d.write("tool", "#!/bin/sh\ncat build/ext.so train.py\n")
	d.write("ext.c", "ext ")
	d.write("train.py", "one")
	return d, func(more ...string) []string {
		return append([]string{"run", "-n", "--sync", ".", "--env", path}, more...)
	}
}

func (d *desk) prints(want, message string, args ...string) {
	d.t.Helper()
	if got := d.rc(0, message, args...); got != want {
		d.t.Errorf("rc %q printed %q, want %q", args, got, want)
	}
}

func TestAnEnvironmentServesJobsAndThoseInsideThem(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d, run := c.toolProject(t)
	d.prints("ext one", "building the environment", run("--setup", toolSetup, "--", "tool")...)
	d.rc(0, "has no results", "files", "j-1")

	d.write("train.py", "two")
	id := d.rc(0, "", run("--setup", toolSetup, "--detach", "--keep", "10m", "--", "sh", "-c", "tool > out; echo ready; until [ -e end ]; do sleep 0.05; done; exit 4")...)
	c.waitPrinted("ready", "logs", id)
	c.Agent.End(syscall.SIGKILL)
	c.Agent.Start(t)
	d.prints("ext two", "", "exec", "-n", id, "--", "tool")
	d.rc(0, "", "exec", "-n", id, "--", "touch", "end")
	if out := d.rc(4, "", "wait", id); strings.Contains(out, "set-up") || strings.Contains(c.MustRC("logs", id), "building") {
		t.Errorf("job %s has built, or blames its set-up:\n%s", id, out)
	}
	d.prints("ext two", "", "exec", "-n", id, "--", "tool") // in the kept hold
	d.prints("end\nout", "", "files", id, "-o", "name")
	d.rc(0, "", "release", id)
	d.rc(127, "python3 train.py", run("--setup", toolSetup, "--", "train.py")...)
	d.rc(127, "install it with --setup", run("--setup", toolSetup, "--", "absent")...)
}

func TestAFailedBuildFailsItsArrayOnceAndBlamesNoGPU(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	d, run := c.toolProject(t)
	builds := filepath.Join(c.SharedDir(), "builds")
	text := "echo x >> " + builds + `; echo "no such" package; exit 9`
	d.rc(1, "6 failed", run("--setup", text, "--each", "n=1-6", "--env", "N={n}", "--", "touch", "ran")...)
	if data, _ := os.ReadFile(builds); string(data) != "x\n" {
		t.Errorf("the array has built %d times, want once", len(data)/2)
	}
	if out := c.MustRC("logs", "a-1"); strings.Count(out, "no such package") != 6 {
		t.Errorf("not each job has the output of the build:\n%s", out)
	}
	for range 3 {
		d.rc(9, "set-up", run("-d", "box:gpu0", "--setup", text, "--", "true")...)
	}
	if out := c.MustRC("devices", "-o", "json"); strings.Contains(out, "quick failures") {
		t.Errorf("a device is blamed:\n%s", out)
	}
}

func TestEnvironmentsWithPreemptionsMovesAndRanks(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("settings", "preempt_after_ms", "0")
	d, run := c.toolProject(t)
	text := `[ -e /tmp/preempted ] || { touch /tmp/preempted; echo "in the" build; sleep 1000; }; ` + toolSetup
	if !c.Separate() {
		text = strings.ReplaceAll(text, "/tmp", c.SharedDir())
	}
	id := d.rc(0, "", run("--setup", text, "--preemptible", "--detach", "--", "sh", "-c",
		`tool >> out; echo "attempt $RC_ATTEMPT"; [ $RC_DEVICE = far:gpu0 ] || sleep 1000; cat out`)...)
	c.waitPrinted("in the build", "logs", id)
	c.MustRC("run", "-n", "--", "true")
	c.waitPrinted("attempt 2", "logs", id)

	far := c.AddHost("far", 1)
	touch(t, far.Path("/tmp/preempted"))
	c.MustRC("drain", "box", "--detach")
	d.rc(0, "", "wait", id)
	if out := c.MustRC("logs", id); !strings.HasSuffix(out, "attempt 3\next oneext one") {
		t.Errorf("the last attempt lacks its environment or its results:\n%s", out)
	}
	d.prints("out", "", "files", id, "-o", "name")
	c.MustRC("undrain", "box")

	// Only the second host is slow. Each program requires that this build has ended.
	built := filepath.Join(c.SharedDir(), "built")
	text = `[ $NODE_RANK = 0 ] || { sleep 1; touch ` + built + `; }; ` + toolSetup
	if out := d.rc(0, "", run("--setup", text, "--hosts", "2", "--", "sh", "-c", "[ -e "+built+" ] && tool && echo && sleep 0.5")...); strings.Count(out, "ext one") != 2 {
		t.Errorf("the ranks have printed:\n%s", out)
	}

	// The tasks of srun have the environment of their own host.
	d.write("job.sh", "#!/bin/sh\nsrun sh -c 'tool; echo' > "+built+"\n")
	d.env = []string{c.withoutPython(t)}
	d.rc(0, "", "sbatch", "--wait", "--nodes=2", "--gpus-per-node=1", "--sync=.", "--setup="+toolSetup, "job.sh")
	if data, _ := os.ReadFile(built); string(data) != "ext one\next one\n" {
		t.Errorf("the tasks have printed %q", data)
	}
}

func TestEachAccountHasPrivateEnvironments(t *testing.T) {
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	path := c.withoutPython(t)
	if err := os.Chmod(strings.TrimPrefix(path, "PATH="), 0o755); err != nil {
		t.Fatal(err)
	}
	run := `mkdir -p p; cd p; rc run -n --sync . --env ` + path + ` --setup 'echo $USER > $RC_ENV/owner' -- sh -c `
	ann, bob := c.colleague("ann"), c.colleague("bob")
	env := ann.must(run + `'echo $RC_ENV; ! touch $RC_ENV/owner $RC_ENV/new 2>/dev/null'`)
	if got := bob.must(run + `'cat $RC_ENV/owner; ! cat ` + env + `/owner 2>/dev/null'`); got != "rc-bob" {
		t.Errorf("the environment of bob is that of %q", got)
	}
}

func TestABuildThatFillsTheDiskLeavesNothing(t *testing.T) {
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"small": 48}})
	c.AddHost("small", 2)
	d, run := c.toolProject(t)
	d.rc(1, "set-up", run("-d", "small:gpu0", "--setup", `head -c 60M /dev/zero > "$RC_ENV/torch"`, "--", "true")...)
	c.WaitReady(2)
	for _, name := range []string{"a", "b", "c", "d"} { // together they do not fit
		d.rc(0, "built the", run("-d", "small:gpu0", "--setup", `for i in 1 2 3 4 5 6; do head -c 2M /dev/zero >> "$RC_ENV/`+name+`"; sleep 0.5; done`, "--", "true")...)
	}
}
