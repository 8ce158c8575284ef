package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// command is a running rc command.
type command struct {
	c    *Cluster
	cmd  *exec.Cmd
	text string // file with its stdout and stderr
	name string
}

// start runs an rc command in the background.
func (c *Cluster) start(args ...string) *command {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	c.t.Cleanup(cancel)
	cmd, _, _ := c.RC(ctx, args...)
	v := &command{c: c, cmd: cmd, text: filepath.Join(c.t.TempDir(), "said"), name: "rc " + strings.Join(args, " ")}
	file, err := os.Create(v.text)
	if err != nil {
		c.t.Fatal(err)
	}
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	return v
}

func (v *command) output() string {
	text, err := os.ReadFile(v.text)
	if err != nil {
		v.c.t.Fatal(err)
	}
	return string(text)
}

// prints waits until the command has printed text.
func (v *command) prints(text string) {
	v.c.t.Helper()
	v.c.Eventually(text+" of "+v.name, func() error {
		if output := v.output(); !strings.Contains(output, text) {
			return fmt.Errorf("output %q", output)
		}
		return nil
	})
}

// exits waits for the end of the command and checks its exit code and output.
func (v *command) exits(code int, prints string) {
	v.c.t.Helper()
	err := v.cmd.Wait()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		v.c.t.Fatal(err)
	}
	if got := v.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(v.output(), prints) {
		v.c.t.Errorf("%s: exit code %d, want %d; output\n%swant it to contain: %s", v.name, got, code, v.output(), prints)
	}
}

func (v *command) interrupt() { _ = v.cmd.Process.Signal(syscall.SIGINT) }

// submit runs rc with --detach and returns the ID of the job.
func (c *Cluster) submit(args ...string) string {
	c.t.Helper()
	return strings.TrimSpace(c.MustRC(args...))
}

// state waits until a job has the given state.
func (c *Cluster) state(job, want string) {
	c.t.Helper()
	c.Eventually(job+" "+want, func() error {
		_, body, err := c.Get(c.Nodes[0], "/v1/jobs/"+job)
		if err == nil && !strings.Contains(string(body), `"state":"`+want+`"`) {
			err = fmt.Errorf("%s", body)
		}
		return err
	})
}

func TestCtrlCReportsJobState(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	events := c.start("events")

	hold := c.start("hold", "box:gpu0", "--ttl", "1h", "--reason", "test")
	hold.prints("box:gpu0 is reserved until ")
	next := c.start("hold", "--select", "vram>=40G", "--ttl", "1h", "--reason", "next")
	next.prints("queued at position 1")
	run := c.start("run", "-d", "box:gpu0", "--", "true")
	run.prints("queued at position 1 for box:gpu0")
	next.interrupt()
	next.exits(130, "rc: cancelled hold j-2; it had not started")
	run.interrupt()
	run.exits(130, "rc: cancelled job j-3; it had not started")
	hold.interrupt()
	hold.exits(130, "rc: released hold j-1")
	for _, job := range []string{"j-1", "j-2", "j-3"} {
		c.state(job, "killed")
	}

	run = c.start("run", "-d", "box:gpu0", "--", "sh", "-c", "echo begun; exec sleep 1000")
	run.prints("begun")
	run.interrupt()
	run.exits(130, "rc: job j-4 is still running on box:gpu0")
	queued := c.submit("run", "-d", "box:gpu0", "--detach", "--", "true")
	for _, watch := range []struct {
		args        []string
		seen, leave string
	}{
		{[]string{"attach", "j-4"}, "begun", "rc: detached from job j-4; it continues"},
		{[]string{"attach", queued}, "queued at position 1", "rc: detached from job j-5; it continues"},
		{[]string{"logs", "-f", "j-4"}, "begun", "rc: stopped watching; jobs are not affected"},
		{[]string{"wait", queued}, "queued at position 1", "rc: stopped watching; jobs are not affected"},
	} {
		v := c.start(watch.args...)
		v.prints(watch.seen)
		v.interrupt()
		v.exits(130, watch.leave)
	}
	c.state("j-4", "running")
	c.state(queued, "queued")

	// The three results of rc kill.
	kill := c.start("kill", queued)
	kill.exits(0, "rc: cancelled job j-5; it had not started")
	kill = c.start("kill", "j-4")
	kill.exits(0, "job j-4")
	wait := c.start("wait", "j-4")
	wait.exits(143, "rc: job j-4: killed by ")
	kill = c.start("kill", "j-4")
	kill.exits(125, "rc: not_cancellable: ")

	events.prints("job.ended  j-4 killed")
	events.interrupt()
	events.exits(130, ". Continue: rc events --after ")
}

func TestWaitsAndHoldsSurviveLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	stop := filepath.Join(c.SharedDir(), "stop")
	job := c.submit("run", "-d", "box:gpu0", "--max-runtime", "1h", "--detach", "--", "sh", "-c", "while [ ! -e "+stop+" ]; do sleep 0.1; done; exit 5")
	wait, attach := c.start("wait", job), c.start("attach", job)
	attach.prints("job j-1 assigned to box:gpu0")
	hold := c.start("hold", "box:gpu1", "--ttl", "1h", "--reason", "test")
	hold.prints("is reserved until ")
	queued := c.start("hold", "box:gpu1", "--ttl", "1h", "--reason", "next")
	queued.prints("queued at position 1")
	late := c.start("wait", job, "--timeout", "5s")
	late.exits(124, "rc: job j-1 is still running after 5s, on box:gpu0, and ends by ")

	dead := c.Leader()
	dead.End(syscall.SIGKILL)
	c.MustRC("extend", "j-2", "1h")
	dead.Start(t)
	c.WaitVoters()
	if err := os.WriteFile(stop, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wait.exits(5, "rc: job j-1: failed with exit code 5")
	attach.exits(0, "rc: job j-1: failed with exit code 5")
	c.Eventually("the new end of the hold", func() error {
		if n := strings.Count(hold.output(), "is reserved until "); n != 2 {
			return fmt.Errorf("printed %d times: %s", n, hold.output())
		}
		return nil
	})
	hold.interrupt()
	hold.exits(130, "rc: released hold j-2")
	queued.prints("box:gpu1 is reserved until ")
	c.MustRC("release", "j-3")
	queued.exits(0, "rc: hold j-3 ended: released")
}
