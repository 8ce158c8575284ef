package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/exe"
	"rcd/jepsen/image"
)

// wantWords checks that the output of rc has some texts, whatever its line breaks.
func (c *Cluster) wantWords(args []string, texts ...string) {
	c.t.Helper()
	out, errs, _ := c.exitOf("", args...)
	c.t.Logf("rc %s\n%s%s", strings.Join(args, " "), out, errs)
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out+errs), " "), text) {
			c.t.Errorf("rc %s does not print %q", strings.Join(args, " "), text)
		}
	}
}

// brokenEngine returns a PATH with an engine that responds, and starts no container while the file broken exists.
func brokenEngine(t *testing.T, engine string) (path, broken string) {
	t.Helper()
	dir := t.TempDir()
	broken = filepath.Join(dir, "broken")
	script := `#!/bin/sh
case " $* " in *" run "*|*" start "*)
	[ -e ` + broken + ` ] && { echo "Error response from daemon: failed to create task for container: runc is missing" >&2; exit 125; }
esac
exec ` + engine + ` "$@"
`
	if err := errors.Join(exe.Write(filepath.Join(dir, filepath.Base(engine)), script), os.WriteFile(broken, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir + ":" + os.Getenv("PATH"), broken
}

func TestAnArraySucceedsBesideAFullDiskAndABrokenEngine(t *testing.T) {
	name, engine := image.Make(t)
	if !canSeparate() {
		t.Skip("hosts have disks only with their own file systems: run the tests as root")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, OneFileSystem: true})
	path, broken := brokenEngine(t, engine.Program)
	bad := c.AddHost("bad", 4)
	bad.End(syscall.SIGTERM)
	bad.SetEnv("PATH", path)
	bad.Start(t)
	c.layout, c.disks = newLayout(t), map[string]int64{"full": 100} // it starts no container, so its files can be separate
	full := c.AddHost("full", 6)
	c.layout = nil
	empty := full.FillDisk(t)

	p := newProject(t, 1<<20)
	array := c.submit("run", "-n", "--detach", "--select", "vram", "--sync", p.dir, "--image", name, "--each", "seed=1-100", "--", "/bin/try", "print", "{seed}")
	wait, _, text := c.RC(t.Context(), "wait", array) // it takes longer than the other commands may
	if err := wait.Run(); err != nil || !strings.Contains(text.String(), "100 succeeded") {
		t.Fatalf("rc wait: %v\n%s", err, text)
	}
	c.wantWords([]string{"status"}, "degraded", "host bad cannot run jobs with an image", "runc is missing", "full's disk is full, so jobs with files cannot start")
	c.wantWords([]string{"hosts"}, "no jobs with an image", "no jobs with files")
	c.WaitReady(6)

	empty()
	if err := os.Remove(broken); err != nil {
		t.Fatal(err)
	}
	c.statusHas("cannot run jobs", false)
	c.statusHas("cannot start", false)
	c.MustRC("run", "-n", "-d", "bad:gpu0", "--image", name, "--", "/bin/try", "print", "back")
	c.MustRC("run", "-n", "-d", "full:gpu0", "--sync", p.dir, "--", "true")
}

func TestAJobMovesFromAHostWithoutRoomForItsFiles(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Host: "zed", Labels: map[string]string{"zed": "a: 1, b: 1"}, Disks: map[string]int64{"small": 24}})
	small := c.AddHost("small", 2) // it has fewer labels, so it is the first choice
	p := newProject(t, 30<<20)
	c.wantWords([]string{"run", "-n", "--select", "vram", "--sync", p.dir, "--", "sh", "-c", "echo runs on $RC_DEVICE"}, "was refused", "runs on zed:gpu0")
	c.wantWords([]string{"describe", "j-1"}, "succeeded", "refused 1 time", "small:gpu0")
	c.MustRC("drain", "zed", "--detach")
	c.says(t, 126, []string{"no host can start it", "small: ", "zed: it is drained"}, "run", "-n", "--select", "vram", "--sync", p.dir, "--", "true")

	small.FillDisk(t)
	c.statusHas("small's disk is full, so jobs with files cannot start", true)
	_, metrics, err := c.Get(c.Leader(), "/metrics")
	for _, want := range []string{`rc_host_unable{ability="files",host="small"} 1`, `rc_jobs_returned_total{cause="refused"} 1`} {
		if !strings.Contains(string(metrics), want) {
			t.Errorf("the metrics lack %s: %v\n%s", want, err, metrics)
		}
	}
}

func TestQueuedJobsOutlastAFullDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"small": 24}})
	empty := c.AddHost("small", 1).FillDisk(t)
	c.statusHas("small's disk is full, so jobs with files cannot start", true)
	array := c.submit("run", "-n", "--detach", "-d", "small:gpu0", "--each", "seed=1-5", "--env", "SEED={seed}", "--", "true")
	c.Eventually("the refusal of the last job", func() error {
		if out := c.MustRC("why", "j-5"); !strings.Contains(out, "small could not start it: ") {
			return errors.New(out)
		}
		return nil
	})
	c.wantWords([]string{"why", "j-5"}, "no space left on device")
	empty()
	c.wantWords([]string{"wait", array}, "5 succeeded")
}

func TestAnArrayAvoidsAHostWithoutItsDirectory(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"bare": 24}})
	c.AddHost("bare", 2)
	dir := c.Agent.TempDir(t)
	array := c.submit("run", "-n", "--detach", "--select", "vram", "--cwd", dir, "--each", "seed=1-24", "--env", "SEED={seed}", "--",
		"sh", "-c", "until [ -e go ]; do sleep 0.05; done")
	c.Eventually("three failures", func() error {
		if out := c.MustRC("describe", array); !strings.Contains(out, "avoids") {
			return errors.New(out)
		}
		return nil
	})
	c.wantWords([]string{"why", "j-24"}, "its array avoids 1 host; bare")
	c.wantWords([]string{"describe", "j-2"}, "host bare")
	if err := os.WriteFile(filepath.Join(c.Agent.Path(dir), "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.wantWords([]string{"wait", array}, "21 succeeded, 3 failed")
}
