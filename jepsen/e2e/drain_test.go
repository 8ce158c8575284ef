package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/docs"
)

// host runs `rcd args…` on the device host.
func (c *Cluster) host(args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.bin.RCD, append(args, "--config", c.Agent.config)...)
	cmd.Env = c.Agent.env
	var out, text strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &text
	err = c.Agent.Run(cmd)
	return out.String(), text.String(), err
}

// background starts a job that exits with 7 once the file marker exists.
func (c *Cluster) background(device, marker string) *exec.Cmd {
	c.t.Helper()
	cmd, _, _ := c.RC(context.Background(), "run", "-d", device, "--", "sh", "-c", "echo up; until [ -e "+marker+" ]; do sleep 0.02; done; echo over; exit 7")
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = cmd.Process.Kill() })
	return cmd
}

// A host is drained and put back into service. Meanwhile, its agent is stopped with SIGTERM and
// restarted while a job runs.
func TestDrainedHostFinishesJobAcrossUpgrade(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	marker := filepath.Join(c.SharedDir(), "go")
	job := c.background("box:gpu0", marker)
	polling.True(t, "a running job", func() bool {
		out, _, err := c.host("agent", "status", "-o", "json")
		return err == nil && strings.Contains(out, `"phase":"running"`)
	})

	out, text, err := c.host("agent", "drain", "--reason", "new fans", "--timeout", "3s", "-o", "json")
	var left struct {
		Drained bool
		Jobs    []struct{ Job, Phase string }
	}
	if json.Unmarshal([]byte(out), &left) != nil || err == nil || left.Drained || len(left.Jobs) != 1 || left.Jobs[0].Job != "j-1" || left.Jobs[0].Phase != "running" {
		t.Fatalf("drained with a running job: %v\n%s%s", err, out, text)
	}
	if !strings.Contains(text, "timed out; remaining jobs: j-1") {
		t.Errorf("it does not name the job:\n%s", text)
	}
	if out := c.MustRC("devices", "-o", "wide"); !strings.Contains(out, "busy (drained: new fans)") || !strings.Contains(out, "drained (new fans)") {
		t.Errorf("the devices are\n%s", out)
	}

	// The upgrade: the agent ends and another one starts.
	c.Agent.End(syscall.SIGTERM)
	if _, text, err := c.host("agent", "drain"); err == nil || !strings.Contains(text, "rc drain box") {
		t.Errorf("a drain without an agent: %v\n%s", err, text)
	}
	c.Agent.Start(t)
	polling.True(t, "the agent", func() bool {
		out, _, err := c.host("agent", "status", "-o", "json")
		return err == nil && strings.Contains(out, `"pid":`)
	})
	waiting := make(chan error, 1)
	go func() {
		_, text, err := c.host("agent", "drain", "--wait")
		if err != nil {
			err = fmt.Errorf("%w: %s", err, text)
		}
		waiting <- err
	}()
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := job.Wait(); job.ProcessState.ExitCode() != 7 {
		t.Errorf("rc run: %v, want the job's own 7", err)
	}
	if err := <-waiting; err != nil {
		t.Errorf("drain: %v", err)
	}
	c.MustRC("undrain", "box")
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
}

// A drain from another machine kills the remaining jobs at its deadline.
func TestDrainKillsJobsAtDeadline(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	id := strings.TrimSpace(c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "sleep", "600"))
	c.MustRC("drain", "box", "--deadline", "1s")
	if out := c.MustRC("describe", id); !strings.Contains(out, "killed") || !strings.Contains(out, "host drained") {
		t.Errorf("the job is\n%s", out)
	}
}

// A drain that waits must fail when the host is undrained, and must not drain it again.
func TestWaitingDrainFailsAfterUndrain(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "sleep", "600")
	rc := func() error {
		cmd, _, _ := c.RC(t.Context(), "drain", "box")
		return cmd.Run()
	}
	agent := func() error {
		_, _, err := c.host("agent", "drain")
		return err
	}
	for name, drain := range map[string]func() error{"rc drain": rc, "rcd agent drain": agent} {
		ended := make(chan error, 1)
		go func() { ended <- drain() }()
		drained := func() bool { return strings.Contains(c.MustRC("devices"), "drained") }
		polling.True(t, "the host is drained", drained)
		c.MustRC("undrain", "box")
		if err := <-ended; err == nil {
			t.Errorf("%s reports a drained host", name)
		}
		if drained() {
			t.Errorf("%s has drained the host again", name)
		}
	}
}

// moveToRack restarts the agent of the first host with a rack in its configuration.
func (c *Cluster) moveToRack(rack string) {
	c.t.Helper()
	path := filepath.Join(c.Dir, "agent.yaml")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, append(text, "rack: "+rack+"\n"...), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.Agent.End(syscall.SIGTERM)
	c.Agent.Start(c.t)
	polling.True(c.t, "the rack of the host", func() bool { return strings.Contains(c.MustRC("hosts"), " "+rack+" ") })
}

// rc drain --rack reports the jobs of the rack, and leaves other hosts alone.
func TestDrainOfARackEndsOnlyItsJobs(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	c.moveToRack("r7")
	for _, device := range []string{"box:gpu0", "far:gpu0"} {
		c.MustRC("run", "-d", device, "--detach", "--", "sleep", "600")
	}
	if out := c.MustRC("drain", "--rack", "r7", "--detach"); !strings.Contains(out, "j-1") || !strings.Contains(out, "box:gpu0") || strings.Contains(out, "j-2") {
		t.Errorf("the remaining jobs: %s", out)
	}
	c.MustRC("drain", "--rack", "r7", "--deadline", "0s")
	if out := c.MustRC("ps", "-o", "name"); strings.TrimSpace(out) != "j-2" {
		t.Errorf("the jobs after the drain: %s", out)
	}
	if out := c.MustRC("undrain", "--rack", "r7"); !strings.Contains(out, "rack r7 accepts") {
		t.Errorf("undrain: %s", out)
	}
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
}

// The test runs the drain commands of docs/operate/maintenance.md and docs/reference/hosts.md.
func TestDocumentedDrainsRun(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.moveToRack("r7")
	guide, n := page(t, "docs/operate/maintenance.md")+page(t, "docs/reference/hosts.md"), 0
	for _, words := range docs.Commands(guide, "rc") {
		if len(words) > 2 && (words[1] == "drain" || words[1] == "undrain") {
			n++
			c.MustRC(words[1:]...)
		}
	}
	for _, words := range docs.Commands(guide, "rcd") {
		if len(words) < 3 || words[2] != "drain" && words[2] != "status" {
			continue
		}
		n++
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		cmd := exec.CommandContext(ctx, bin.RCD, append(words[1:], "--config", c.Agent.config)...)
		cmd.Env = c.Agent.env
		if out, err := c.Agent.output(cmd); err != nil {
			t.Errorf("%q: %v\n%s", words, err, out)
		}
		cancel()
	}
	if n < 8 {
		t.Errorf("only %d commands of the guide were found", n)
	}
}
