package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/jepsen/addr"
)

// recovers runs rcd recover for a stopped controller and returns its output.
func (c *Cluster) recovers(n *Node, flags ...string) (string, error) {
	cmd := exec.Command(bin.RCD, append([]string{"recover", "--data", n.DataDir}, flags...)...)
	cmd.Env = c.controllerEnv()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// joinAs starts a new controller with a join code.
func (c *Cluster) joinAs(id, code string) {
	c.t.Helper()
	addrs := addr.Free(c.t, 2)
	n := &Node{Addr: addrs[0], URL: "http://" + addrs[1]}
	n.Proc = &Proc{ID: id, DataDir: filepath.Join(c.Dir, id), logPath: filepath.Join(c.Dir, id+".log"), env: c.controllerEnv()}
	n.argv = []string{c.bin.RCD, "serve", "--data", n.DataDir, "--id", id, "--listen", addrs[0], "--plain-http", addrs[1]}
	if out, err := exec.Command(c.bin.RCD, "join", code, "--data", n.DataDir).CombinedOutput(); err != nil {
		c.t.Fatalf("rcd join: %v\n%s", err, out)
	}
	n.Start(c.t)
	c.Nodes = append(c.Nodes, n)
}

// halts waits until a controller reports that it has halted, with this text.
func (c *Cluster) halts(n *Node, text string) {
	c.t.Helper()
	c.Eventually("reason why "+n.ID+" has halted", func() error {
		status, body, err := c.Get(n, "/readyz")
		if err != nil || status != 503 || !strings.Contains(string(body), text) {
			return fmt.Errorf("status %d, %s, %v", status, body, err)
		}
		return nil
	})
}

// Two of three controllers are lost, while a job prints and another one waits.
func TestOneOfThreeControllersContinuesTheCluster(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	p := startPrinter(t, c)
	queued := strings.TrimSpace(c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "echo", "was queued"))
	c.WaitVoters()
	old, survivor := c.Nodes[:2], c.Nodes[2]
	for _, n := range old {
		n.End(syscall.SIGKILL)
		if err := os.Rename(n.DataDir, n.DataDir+".old"); err != nil {
			t.Fatal(err)
		}
	}
	p.slowDown()
	c.Nodes = []*Node{survivor}
	t.Cleanup(func() { c.Nodes = append(c.Nodes, old...) }) // runs before the one that ends all nodes

	survivor.End(syscall.SIGTERM)
	if out, err := c.recovers(survivor, "--show"); err != nil || strings.Count(out, "unreachable") != 2 {
		t.Errorf("%v\n%s", err, out)
	}
	c.confirmRecovery(t, survivor)
	survivor.Start(t)
	c.Leader()
	code := joinCode.FindString(c.MustRC("token", "create", "--role", "controller", "--name", "c4"))
	c.joinAs("c4", code)
	c.joinAs("c5", code)
	c.waitVotes(3)
	p.waitOutput()
	if out := c.MustRC("run", "-d", "box:gpu1", "--", "echo", "new"); out != "new\n" {
		t.Errorf("a new job printed %q", out)
	}

	// The machines of the old majority return.
	for attempt := 1; ; attempt++ { // a busy machine can cause an election, too, but not each time
		term := c.Term()
		for _, n := range old {
			if out, err := exec.Command("cp", "-a", n.DataDir+".old", n.DataDir).CombinedOutput(); err != nil {
				t.Fatalf("%v %s", err, out)
			}
			n.Start(t)
		}
		for _, n := range old {
			c.halts(n, "recovered without "+n.ID)
		}
		c.MustRC("run", "-d", "box:gpu1", "--", "true")
		now := c.Term()
		if now == term {
			break
		}
		if attempt == 5 {
			t.Errorf("the old controllers cause an election each time: term %d, then %d", term, now)
			break
		}
		for _, n := range old {
			n.End(syscall.SIGTERM)
			if err := os.RemoveAll(n.DataDir); err != nil {
				t.Fatal(err)
			}
		}
	}
	p.finish(t, 1)
	c.MustRC("wait", queued)
	if out := c.MustRC("logs", queued); out != "was queued\n" {
		t.Errorf("the queued job printed %q", out)
	}
}

// confirmRecovery runs rcd recover on a terminal: first without a confirmation, then with it.
func (c *Cluster) confirmRecovery(t *testing.T, n *Node) {
	t.Helper()
	if out, err := c.recovers(n); err == nil || !strings.Contains(out, "--yes") {
		t.Errorf("without a terminal: %v\n%s", err, out)
	}
	for _, answer := range []string{"no", "yes"} {
		k := NewKeyboard(t, 100, 40)
		cmd := exec.Command(bin.RCD, "recover", "--data", n.DataDir)
		cmd.Env = c.controllerEnv()
		k.Join(cmd)
		if _, err := k.WriteString(answer + "\n"); err != nil {
			t.Fatal(err)
		}
		if out, err := cmd.CombinedOutput(); (err == nil) != (answer == "yes") || !strings.Contains(string(out), "c1, c2 can return only with empty data directories") {
			t.Errorf("answer %q: %v\n%s", answer, err, out)
		}
	}
}

// Of five controllers, two are left. One of them was stopped earlier, and must not continue the cluster.
func TestWrongSurvivorIsRefused(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 5, Devices: 1})
	c.WaitVoters()
	leader := c.Leader()
	followers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == leader })
	behind, best := followers[0], followers[1]
	if out, err := c.recovers(behind, "--show"); err == nil || !strings.Contains(out, "in use") {
		t.Errorf("while the controller runs: %v\n%s", err, out)
	}
	behind.End(syscall.SIGTERM)
	if out, err := c.recovers(behind, "--yes"); err == nil || !strings.Contains(out, "nothing to recover") {
		t.Errorf("while the cluster works: %v\n%s", err, out)
	}
	job := strings.TrimSpace(c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "sleep", "600"))
	c.Eventually("job on "+best.ID, func() error { return c.read(best, "/v1/jobs/"+job+"?stale=true", new(any)) })
	for _, n := range c.Nodes {
		if n != behind && n != best {
			n.End(syscall.SIGKILL)
			if err := os.RemoveAll(n.DataDir); err != nil {
				t.Fatal(err)
			}
		}
	}

	out, err := c.recovers(behind, "--yes")
	if err == nil || !strings.Contains(out, "run rcd recover on "+best.ID) {
		t.Errorf("the wrong survivor: %v\n%s", err, out)
	}
	t.Log(out)
	text, err := c.recovers(behind, "--show", "-o", "json")
	var shown struct {
		Recovered   bool
		Refused     string
		Controllers []struct {
			ID, State string
			LastEntry struct{ Term, Index uint64 } `json:"last_entry"`
		}
	}
	if err = json.Unmarshal([]byte(text), &shown); err != nil || shown.Recovered || len(shown.Controllers) != 5 {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, m := range shown.Controllers {
		wanted := fmt.Sprintf("entry %d of term %d", m.LastEntry.Index, m.LastEntry.Term)
		if m.LastEntry.Index > 0 != (m.ID == behind.ID || m.ID == best.ID) || m.LastEntry.Index > 0 && !strings.Contains(shown.Refused, wanted) {
			t.Errorf("%s is %+v, but the message is %q", m.ID, m, shown.Refused)
		}
	}

	best.End(syscall.SIGTERM)
	if out, err := c.recovers(best, "--yes"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	best.Start(t)
	if c.Leader() != best {
		t.Error("another controller leads")
	}
	behind.Start(t)
	c.halts(behind, "recovered without "+behind.ID)
	if out := c.MustRC("ps"); !strings.Contains(out, job) {
		t.Errorf("job %s is lost:\n%s", job, out)
	}
}

// The survivor does not know the last job. The job must keep its device, and no other job its ID.
func TestJobThatTheSurvivorDoesNotKnowContinues(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c.WaitVoters()
	leader := c.Leader()
	at := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != leader })
	survivor := c.Nodes[at]
	lost := slices.Delete(slices.Clone(c.Nodes), at, at+1)
	survivor.End(syscall.SIGTERM)
	dir := c.SharedDir()
	marker, ended := filepath.Join(dir, "go"), filepath.Join(dir, "ended")
	job := strings.TrimSpace(c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "sh", "-c",
		"echo up; until [ -e "+marker+" ]; do sleep 0.02; done; touch "+ended))
	c.Eventually("output of the job", func() error {
		if out := c.MustRC("logs", job); out != "up\n" {
			return fmt.Errorf("%q", out)
		}
		return nil
	})
	for _, n := range lost {
		n.End(syscall.SIGKILL)
		if err := os.RemoveAll(n.DataDir); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := c.recovers(survivor, "--yes"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.Nodes = []*Node{survivor}
	t.Cleanup(func() { c.Nodes = append(c.Nodes, lost...) })
	survivor.Start(t)
	c.Eventually("busy device", func() error {
		if out := c.MustRC("devices"); !strings.Contains(out, "busy") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	next := strings.TrimSpace(c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "test", "-e", ended))
	if next == job {
		t.Errorf("%s was issued twice", job)
	}
	if out := c.MustRC("ps"); !strings.Contains(out, "queued") {
		t.Errorf("the next job does not wait:\n%s", out)
	}
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.MustRC("wait", next) // fails unless the first job has ended normally
}
