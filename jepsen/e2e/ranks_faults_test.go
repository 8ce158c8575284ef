package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// lockDevices is the beginning of a script that needs two devices. It locks a file for each until all
// processes of the job have ended, and reports a device that another job still uses.
const lockDevices = `exec 8>"$HOME/${RC_DEVICE%,*}" 9>"$HOME/${RC_DEVICE#*,}"; flock -n 8 && flock -n 9 || echo "$RC_DEVICE is in use"; `

// processes are those of a job on one host.
type processes struct{ shim, job int }

// pair is a job that runs on two hosts with two devices on each until the file gate exists, and the
// next one in the queue, which needs the same devices.
type pair struct {
	*follower
	next  *follower
	gate  string
	ranks [2]processes
}

// startPair returns when the first job runs on both hosts and the next one is queued.
func startPair(t *testing.T, c *Cluster) *pair {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	p := &pair{gate: filepath.Join(c.SharedDir(), "gate")}
	run := func(script string) *follower {
		return c.follower(ctx, t, "run", "--hosts", "2", "--gpus", "2", "--env", "GATE="+p.gate, "--", "sh", "-c", lockDevices+script)
	}
	p.follower = run(`echo "master $MASTER_ADDR:$MASTER_PORT"; echo "rank $NODE_RANK/$NNODES shim $PPID job $$"; until [ -e $GATE ]; do sleep 0.05; done; echo last`)
	c.Eventually("output of both ranks", func() error {
		text := p.text(t)
		for rank := range p.ranks {
			found := regexp.MustCompile(fmt.Sprintf(`(?m)^%d: rank %d/2 shim (\d+) job (\d+)$`, rank, rank)).FindStringSubmatch(text)
			if found == nil {
				return fmt.Errorf("%q, stderr %s", text, p.stderr)
			}
			p.ranks[rank].shim, _ = strconv.Atoi(found[1])
			p.ranks[rank].job, _ = strconv.Atoi(found[2])
		}
		return nil
	})
	p.next = run("echo done")
	c.Eventually("second job in the queue", func() error {
		if list := c.MustRC("ps"); !strings.Contains(list, "queued") {
			return fmt.Errorf("%s", list)
		}
		return nil
	})
	return p
}

func (f *follower) text(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(f.out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// exit waits for the end of rc and returns its exit code.
func (f *follower) exit(t *testing.T) int {
	t.Helper()
	select {
	case <-f.done:
	case <-time.After(time.Minute):
		t.Fatalf("%s did not end; stdout %q, stderr %s", f.name, f.text(t), f.stderr)
	}
	return f.cmd.ProcessState.ExitCode()
}

// open lets the first job end, and requires all output and the exit code 0.
func (p *pair) open(t *testing.T) {
	t.Helper()
	if err := os.WriteFile(p.gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	code := p.exit(t)
	lines := strings.Split(strings.TrimSpace(p.text(t)), "\n")
	slices.Sort(lines)
	masters := regexp.MustCompile(`(?m)^\d: (master \S+:\d+)$`).FindAllStringSubmatch(p.text(t), -1)
	if code != 0 || len(lines) != 6 || lines[0] != "0: last" || lines[3] != "1: last" || len(masters) != 2 || masters[0][1] != masters[1][1] {
		t.Errorf("exit code %d, stdout %q, stderr %s", code, lines, p.stderr)
	}
}

// free requires that the next job gets the devices, and that no process of the first one is left on
// them.
func (p *pair) free(t *testing.T, c *Cluster) {
	t.Helper()
	if code, text := p.next.exit(t), p.next.text(t); code != 0 || text != "0: done\n1: done\n" && text != "1: done\n0: done\n" {
		t.Errorf("the next job: exit code %d, stdout %q, stderr %s", code, text, p.next.stderr)
	}
	c.WaitReady(4)
}

// TestAJobOnTwoHostsSurvivesAllButItsShims: a killed leader or agent has no effect on the job. If a shim
// is killed, the job ends on both hosts. No device is used twice, and all return.
func TestAJobOnTwoHostsSurvivesAllButItsShims(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	far := c.AddHost("far", 4)

	p := startPair(t, c)
	leader := c.Leader()
	leader.End(syscall.SIGKILL)
	p.open(t)
	leader.Start(t)
	p.free(t, c)

	for _, agent := range []*Proc{c.Agent, far} { // one of them has rank 0
		p = startPair(t, c)
		agent.End(syscall.SIGKILL)
		agent.Start(t)
		p.open(t)
		p.free(t, c)
	}

	for rank := range 2 {
		p = startPair(t, c)
		if err := syscall.Kill(p.ranks[rank].shim, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		code := p.exit(t)
		if want := fmt.Sprintf("rank %d on host ", rank); code != 1 || !strings.Contains(p.stderr.String(), want) {
			t.Errorf("after the end of the shim of rank %d: exit code %d, stderr %s", rank, code, p.stderr)
		}
		p.free(t, c)
	}
}
