package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/base"
)

// unsupportedReleases returns the commits whose programs cannot run beside the current ones, oldest
// first.
func unsupportedReleases(t *testing.T) []string {
	commits, err := base.Earlier()
	if err != nil {
		t.Fatal(err)
	}
	return commits
}

func TestJobsSurviveSkippingReleases(t *testing.T) {
	withCommits(t, skipReleases, unsupportedReleases(t)...)
}

func TestTheNewestUnsupportedControllerIsRefusedAndChangesNothing(t *testing.T) {
	commits := unsupportedReleases(t)
	withCommits(t, func(t *testing.T, old Binaries) {
		c := Start(t, old, Options{Controllers: 1, Devices: 2})
		running := c.submit("run", "--detach", "-d", "box:gpu0", "--", "sleep", "600")
		c.waitJob(running, "running")
		upgraded := *c
		upgraded.bin = bin
		for _, args := range [][]string{{"run", "--detach", "-d", "box:gpu1", "--", "true"}, {"kill", running}, {"drain", "box", "--detach"}, {"jobs"}} {
			if _, stderr, code := upgraded.exitOf("", args...); code != 69 || !strings.Contains(stderr, "is older than") {
				t.Errorf("rc %q: exit code %d, want a refusal\n%s", args, code, stderr)
			}
		}
		upgraded.MustRC("raft", "snapshot", "save", filepath.Join(c.Dir, "before-upgrade.backup"))
		if next := c.submit("run", "--detach", "-d", "box:gpu1", "--", "true"); next != "j-2" {
			t.Errorf("the next job is %s, want j-2", next)
		}
		c.waitJob("j-2", "succeeded")

		c.Agent.End(syscall.SIGTERM)
		c.Agent.argv[0] = bin.RCD
		c.Agent.Start(t)
		polling.True(t, "the agent's refusal", func() bool {
			log, err := os.ReadFile(c.Agent.logPath)
			return err == nil && strings.Contains(string(log), "a controller that is too old")
		})
		c.waitJob(running, "running")
	}, commits[len(commits)-1])
}

// skipReleases follows "Skip a release" in docs/operate/maintenance.md. One job keeps running under
// its old shim, one ends while everything is stopped, and one is queued.
func skipReleases(t *testing.T, old Binaries) {
	c := Start(t, old, Options{Controllers: 3, Devices: 2})
	dir := c.SharedDir()
	start := func(device, stop string) string {
		script := fmt.Sprintf("echo begin; until [ -e %s ]; do sleep 0.1; done; echo end", filepath.Join(dir, stop))
		id := c.submit("run", "--detach", "-d", device, "--", "sh", "-c", script)
		c.waitPrinted("begin", "logs", id)
		return id
	}
	running, ending := start("box:gpu0", "upgraded"), start("box:gpu1", "stopped")
	queued := c.submit("run", "--detach", "-d", "box:gpu0", "--", "sh", "-c", "echo begin; echo end")

	oldLevel := c.featureLevel()
	processes := []*Proc{c.Agent}
	for _, n := range c.Nodes {
		processes = append(processes, n.Proc)
	}
	for _, p := range processes {
		p.End(syscall.SIGTERM)
	}
	touch(t, filepath.Join(dir, "stopped"))
	c.bin = bin
	for _, p := range processes {
		p.argv[0] = bin.RCD
		p.Start(t)
	}
	c.WaitVoters()
	// Until the new controllers have registered, the old member records satisfy waitLevel.
	c.Eventually("a higher feature level", func() error {
		if level := c.featureLevel(); level <= oldLevel {
			return fmt.Errorf("the level is %d", level)
		}
		return nil
	})
	c.waitLevel()
	c.WaitHosts()

	c.waitJob(running, "running")
	touch(t, filepath.Join(dir, "upgraded"))
	for _, id := range []string{running, ending, queued} {
		c.MustRC("wait", id)
		c.wantOutput("begin\nend\n", "logs", id)
	}
	c.wantOutput("in\n", "run", "-n", "-d", "box:gpu1", "--sync", dirWith(t, "input", "in\n"), "--", "cat", "input")
	c.MustRC("status")
}
