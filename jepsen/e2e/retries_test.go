package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestAJobIsRetriedOnAnotherHost: its host dies completely. rc prints the output of both attempts once,
// and exits with the code of the job. In the second case, rc uses a follower only, and the leader is
// killed between the attempts.
func TestAJobIsRetriedOnAnotherHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, OwnMachines: true})
	hosts := map[string]*Proc{"box": c.Agent, "far": c.AddHost("far", 2)}
	c.loseHostsQuickly()
	for _, killLeader := range []bool{false, true} {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		gate, leader := filepath.Join(c.SharedDir(), "gate"), c.Leader()
		cmd, _, stderr := c.RC(ctx, "run", "--gpus", "1", "--retries", "1", "--", "sh", "-c",
			`echo "attempt $RC_ATTEMPT on $RC_DEVICE shim $PPID job $$"; seq 1000; until [ -e `+gate+` ]; do sleep 0.05; done; exit 7`)
		f := &follower{name: "rc run", cmd: cmd, stderr: stderr, out: newFile(t, "out"), done: make(chan error, 1)}
		cmd.Stdout = f.out.File
		if killLeader {
			for _, n := range c.Nodes {
				if n != leader {
					cmd.Env = append(cmd.Env, "RC_CONTROLLER="+n.URL)
					break
				}
			}
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		go func() { f.done <- cmd.Wait() }()

		// attempts returns the first lines of all attempts, after the last has printed everything.
		first := regexp.MustCompile(`attempt (\d) on (\w+):gpu0 shim (\d+) job (\d+)\n`)
		attempts := func(n int) (found [][]string) {
			c.Eventually(fmt.Sprintf("output of attempt %d", n), func() error {
				text := f.text(t)
				if found = first.FindAllStringSubmatch(text, -1); len(found) != n || !strings.HasSuffix(text, "\n1000\n") {
					return fmt.Errorf("%d bytes, %q, stderr %s", len(text), found, stderr)
				}
				return nil
			})
			return found
		}
		old := attempts(1)[0]
		var job string
		c.Eventually("ID of the job", func() error {
			found := regexp.MustCompile(`job (j-\d+) assigned`).FindStringSubmatch(stderr.String())
			if found == nil {
				return fmt.Errorf("stderr %s", stderr)
			}
			job = found[1]
			return nil
		})
		for _, n := range c.Nodes { // otherwise rc logs would report a gap
			c.waitCopied(n, job, "\n999\n1000\n")
		}
		host := hosts[old[2]]
		killHost(t, host, old[3:])
		if killLeader {
			leader.End(syscall.SIGKILL)
		}
		both := attempts(2)
		if now := both[1]; now[1] != "2" || now[2] == old[2] {
			t.Errorf("%q", both)
		}
		if err := os.WriteFile(gate, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		code, text := f.exit(t), f.text(t)
		if parts := first.Split(text, -1); code != 7 || len(parts) != 3 || parts[0] != "" || parts[1] != string(numbers(1, 1000)) || parts[1] != parts[2] {
			t.Errorf("exit code %d, stdout of %d bytes, stderr %s", code, len(text), stderr)
		}
		const lost = "\nrc: attempt 1 was lost; the end of its output may be missing\n"
		if logs, want := c.MustRC("logs", job), strings.Replace(text, "attempt 2 on", lost+"attempt 2 on", 1); logs != want {
			t.Errorf("rc logs printed %d bytes instead of %d", len(logs), len(want))
		}
		if killLeader {
			leader.Start(t)
		}
		host.Start(t)
		c.WaitReady(2)
	}
}

// TestAJobOnTwoHostsIsRetriedOnAThird: one of its hosts dies completely. Both ranks start again.
func TestAJobOnTwoHostsIsRetriedOnAThird(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	hosts := map[string]*Proc{"box": c.Agent, "far": c.AddHost("far", 2), "spare": c.AddHost("spare", 3)}
	c.loseHostsQuickly()
	f := c.follower(t.Context(), t, "run", "--hosts", "2", "--gpus", "1", "--retries", "1", "--", "sh", "-c",
		`echo "attempt $RC_ATTEMPT on $RC_DEVICE shim $PPID job $$"; while [ $RC_ATTEMPT = 1 ]; do sleep 0.05; done; sleep $((5 + 5 * NODE_RANK)); exit $((7 + NODE_RANK))`)
	first := regexp.MustCompile(`(?m)^(\d): attempt (\d) on (\w+):gpu0 shim (\d+) job (\d+)$`)
	var old [][]string
	c.Eventually("output of both ranks", func() error {
		if old = first.FindAllStringSubmatch(f.text(t), -1); len(old) != 2 {
			return fmt.Errorf("%q, stderr %s", f.text(t), f.stderr)
		}
		return nil
	})
	killHost(t, hosts[old[0][3]], old[0][4:])
	code, text := f.exit(t), f.text(t)
	seen := map[string]bool{}
	for _, line := range first.FindAllStringSubmatch(text, -1) {
		seen[line[1]+line[2]] = true
		if line[2] == "2" && line[3] == old[0][3] {
			t.Errorf("%q on the dead host", line[0])
		}
	}
	if code != 7 || len(seen) != 4 || strings.Count(text, "\n") != 4 {
		t.Errorf("exit code %d, stdout %s, stderr %s", code, text, f.stderr)
	}
}

// loseHostsQuickly sets the shortest times after which a silent host has failed.
func (c *Cluster) loseHostsQuickly() {
	c.t.Helper()
	c.MustRC("settings", "unknown_silence_ms", "5s")
	c.MustRC("settings", "write_off_after_ms", "10s")
	c.MustRC("settings", "holdoff_ms", "10s")
}

// killHost kills an agent and other processes of its host.
func killHost(t *testing.T, agent *Proc, pids []string) {
	t.Helper()
	agent.End(syscall.SIGKILL)
	for _, text := range pids {
		if pid, err := strconv.Atoi(text); err != nil || syscall.Kill(pid, syscall.SIGKILL) != nil {
			t.Fatalf("cannot kill %s (%v)", text, err)
		}
	}
}

// waitCopied waits until a controller has copied text in the output of a job.
func (c *Cluster) waitCopied(n *Node, job, text string) {
	c.t.Helper()
	c.Eventually("copy on "+n.ID, func() error {
		files, err := filepath.Glob(filepath.Join(n.DataDir, "output", strings.TrimPrefix(job, "j-"), "*.seg"))
		for _, file := range files {
			if data, err := os.ReadFile(file); err == nil && bytes.Contains(data, []byte(text)) {
				return nil
			}
		}
		return fmt.Errorf("%q, %v", files, err)
	})
}
