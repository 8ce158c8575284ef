package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"rcd/internal/net/mux"
	"rcd/internal/testing/frameworks"
	"rcd/wire"
)

// stallUploads drops what a host sends to the API after its first parts. stalled reports whether it has come to that.
func (c *Cluster) stallUploads(host *Proc) (stalled func() bool) {
	const passed = 100 // more than the requests before the first object, and less than a checkpoint of 13 MB
	var parts atomic.Int64
	for _, n := range c.Nodes {
		n.Peers.Shape(func(d Direction) Condition {
			return Condition{Drop: d.Kind == mux.API && d.From == host.ID && !d.Return && parts.Add(1) > passed}
		})
	}
	return func() bool { return parts.Load() > passed }
}

func TestADisturbedTrainingEndsWithTheWeightsOfAnUndisturbedOne(t *testing.T) {
	python := frameworks.Python(t)
	c := startWithFrameworks(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true})
	c.AddHost("far", 2)
	c.MustRC("settings", "preempt_after_ms", "0")
	code, err := os.ReadFile("testdata/resume.py")
	if err != nil {
		t.Fatal(err)
	}
	limit := filepath.Join(c.SharedDir(), "limit")
	train := func() string {
		return c.submit("run", "-n", "--detach", "--gpus", "1", "--sync", dirWith(t, "train.py", string(code)), "--results", "out",
			"--preemptible", "--retries", "1", "--grace-signal=USR1@2m", "--max-runtime", "1h", "--", python, "train.py", limit, bin.RC)
	}
	weights := func(id string) string {
		return c.MustRC("run", "-n", "--gpus", "1", "--from", id, "--", "cat", "out/weights")
	}
	writeText(t, limit, "60")
	want := weights(train())

	onFar := c.occupy("far:gpu0")
	writeText(t, limit, "10")
	id := train()
	// runs lets the next attempt train until a step, after the end of the job that has the device.
	runs := func(blocker string, attempt int, host string, from, until int) {
		t.Helper()
		writeText(t, limit, fmt.Sprint(until))
		c.MustRC("kill", blocker)
		c.waitPrinted(fmt.Sprintf("attempt %d on %s:gpu0 starts at step %d attempt %[1]d on %[2]s:gpu0 waits at step %[4]d", attempt, host, from, until), "logs", id)
	}
	preempt := func(device string) string {
		t.Helper()
		blocker := c.occupy(device)
		c.waitJob(blocker, "running")
		return blocker
	}
	c.waitPrinted("attempt 1 on box:gpu0 waits at step 10", "logs", id)
	runs(preempt("box:gpu0"), 2, "box", 10, 20)

	stalled := c.stallUploads(c.Agent)
	onBox := preempt("box:gpu0")
	polling.True(t, "a part of the upload", stalled)
	leader := c.Leader()
	if w := c.job(id).Work; !w.Uploading || w.BoundTo != "box" {
		t.Fatalf("%+v, want an upload in progress", w)
	}
	leader.End(syscall.SIGKILL)
	for _, n := range c.Nodes {
		n.Peers.Heal()
	}
	c.waitWork(id, "stored", allStored)
	leader.Start(t)
	runs(onFar, 3, "far", 20, 30)

	onFar = preempt("far:gpu0")
	runs(onBox, 4, "box", 30, 50)
	c.wantNotes(id)

	// The training has called rc save at step 40.
	c.loseHostsQuickly()
	c.PowerOff(c.Agent)
	runs(onFar, 5, "far", 40, 55)
	writeText(t, limit, "60")
	c.says(t, 0, []string{"attempt 5 started with the results of", "because the host was lost"}, "wait", id)
	if got := weights(id); got != want || len(want) != 65 {
		t.Errorf("the weights have the hash %q, want %q", got, want)
	}
	t.Logf("%sthe weights have the hash %s", c.MustRC("logs", id), want)
}

func TestALargeCheckpointOutsideOfTheResultsMovesTwiceWithDefaultSettings(t *testing.T) {
	python := frameworks.Python(t)
	c := startWithFrameworks(t, bin, Options{Controllers: 3, Devices: 1})
	c.AddHost("far", 2)
	code, err := os.ReadFile("testdata/large.py")
	if err != nil {
		t.Fatal(err)
	}
	train := func(pauses ...string) string {
		return c.submit(append([]string{"run", "-n", "--detach", "--gpus", "1", "--sync", dirWith(t, "train.py", string(code)), "--results", "out",
			"--grace-signal=USR1@5m", "--max-runtime", "1h", "--", python, "train.py"}, pauses...)...)
	}
	weights := func(id string) string {
		return c.MustRC("run", "-n", "--gpus", "1", "--from", id, "--", "cat", "out/weights")
	}
	want := weights(train())

	c.MustRC("drain", "far")
	id := train("10", "20")
	move := func(from, to string, step int) {
		c.Eventually("the pause", func() error {
			if out := c.MustRC("logs", id); !strings.Contains(out, fmt.Sprintf("%s:gpu0 waits at step %d", from, step)) {
				return errors.New(out)
			}
			return nil
		})
		c.MustRC("undrain", to)
		c.MustRC("drain", from, "--detach")
		c.MustRC("requeue", id)
	}
	move("box", "far", 10)
	move("far", "box", 20)
	c.Eventually("a part of the fetch", func() error {
		var now wire.Fetch
		if err := c.read(c.Leader(), "/v1/jobs/"+id+"/fetch", &now); err != nil || now.Total < 3e9 || now.Bytes < 5e8 || now.Bytes > 2e9 {
			return fmt.Errorf("%+v, %v", now, err)
		}
		return nil
	})
	c.Leader().End(syscall.SIGKILL)
	c.MustRC("wait", id)
	c.waitPrinted("box:gpu0 starts at step 20", "logs", id)
	c.wantNotes(id)
	if got := weights(id); got != want || len(want) != 65 {
		t.Errorf("the weights have the hash %q, want %q", got, want)
	}
	t.Log(c.MustRC("logs", id), c.MustRC("describe", id))
}
