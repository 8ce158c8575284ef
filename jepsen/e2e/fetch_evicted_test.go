package e2e

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

// largeModelBytes is too large to arrive with the listing.
const largeModelBytes = 2_000_000

// writeLargeModel is a shell command that fills the file model with the job's ID.
const writeLargeModel = "yes $RC_JOB_ID | head -c 2000000 >model"

// fetchAround runs rc fetch, and calls hook after the listing and before the download. Like
// desk.rc, it requires an exit code and a text in stderr.
func (d *desk) fetchAround(code int, message, id string, hook func()) {
	d.t.Helper()
	name := filepath.Join(id, "."+id+".rc-part", "lock")
	d.write(name, "")
	lock, err := os.Open(filepath.Join(d.dir, name))
	if err != nil || syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) != nil {
		d.t.Fatalf("could not take the lock: %v", err)
	}
	cmd, _, _ := d.RC(d.t.Context(), "fetch", id)
	cmd.Dir, cmd.Env, cmd.Stderr = d.dir, append(cmd.Env, "XDG_CACHE_HOME="+d.t.TempDir()), nil
	pipe, err := cmd.StderrPipe()
	if err != nil || cmd.Start() != nil {
		d.t.Fatalf("could not start rc: %v", err)
	}
	said := bufio.NewReader(pipe)
	if line, _ := said.ReadString('\n'); !strings.Contains(line, "waiting for another fetch") {
		d.t.Fatalf("rc has printed %q, want a message that it is waiting", line)
	}
	hook()
	if err := lock.Close(); err != nil {
		d.t.Fatal(err)
	}
	rest, _ := io.ReadAll(said)
	err = cmd.Wait()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(rest), message) {
		d.t.Fatalf("rc fetch %s: %v, want exit code %d and %q:\n%s", id, err, code, message, rest)
	}
}

// wantModel checks that dir has the whole model that the job wrote with writeLargeModel.
func (d *desk) wantModel(dir, job string) {
	d.t.Helper()
	got, err := os.ReadFile(filepath.Join(d.dir, dir, "model"))
	if string(got) != strings.Repeat(job+"\n", largeModelBytes)[:largeModelBytes] {
		d.t.Errorf("the model of %s has %d bytes that begin with %.20q, error %v", job, len(got), got, err)
	}
}

// loseObjects deletes the stored objects that contain a text, and keeps the listings. A controller
// does the same with an object that is corrupt.
func (c *Cluster) loseObjects(text string) {
	c.t.Helper()
	objects, _ := filepath.Glob(filepath.Join(c.Nodes[0].DataDir, "bundles", "*", "*"))
	lost := false
	for _, name := range objects {
		if data, _ := os.ReadFile(name); bytes.Contains(data, []byte(text)) {
			lost = os.Remove(name) == nil
		}
	}
	if !lost {
		c.t.Fatalf("none of %d objects contains %q", len(objects), text)
	}
}

func TestAFetchUsesTheHostIfTheControllersEvictTheListedResults(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.UntilRC("settings", "max_bundle_share_bytes", "5000000") // results may use half, so one model fits
	train := func() string {
		c.MustRC("run", "-n", "--results", "model", "--", "sh", "-c", writeLargeModel)
		id := c.lastJob().ID
		c.waitWork(id, "stored", allStored)
		return id
	}
	d, first := c.desk(t), train()
	d.fetchAround(0, "fetched 1 file", first, func() {
		for range 3 {
			train()
		}
	})
	d.wantModel(first, first)
}

func TestAFetchUsesTheControllersIfTheHostDeletesTheListedResults(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 1)
	c.MustRC("run", "-n", "-d", "box:gpu0", "--sync", t.TempDir(), "--", "sh", "-c", writeLargeModel)
	d, id := c.desk(t), c.lastJob().ID
	d.fetchAround(0, "fetched 1 file", id, func() {
		c.MustRC("run", "-n", "-d", "far:gpu0", "--from", id, "--", "true")
		c.waitWork(id, "stored", func(w *wire.Work) bool { return w.StoredVersion() != nil })
		c.UntilRC("files", id, "--delete")
	})
	d.wantModel(id, id)
}

func TestAFetchDeliversWhatHasArrivedIfTheOnlyCopyIsDeleted(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("run", "-n", "--sync", t.TempDir(), "--", "sh", "-c", writeLargeModel+"; echo 1 >score")
	d := c.desk(t)
	d.fetchAround(3, "were deleted", "j-1", func() { c.UntilRC("files", "j-1", "--delete") })
	if score, err := os.ReadFile(filepath.Join(d.dir, "j-1/score")); string(score) != "1\n" {
		t.Errorf("the file that arrived with the listing has %q, error %v", score, err)
	}
}

func TestAFetchDoesNotCallResultsLostWhileTheirHostIsAway(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	d := c.desk(t)
	d.rc(0, "", "run", "-n", "-d", "far:gpu0", "--results", "model", "--", "sh", "-c", writeLargeModel)
	c.waitWork("j-1", "stored", allStored)
	c.loseObjects("j-1\nj-1\n")
	far.End(syscall.SIGTERM)
	c.waitPrinted("unreachable", "hosts")
	d.rc(125, "host far is unreachable", "fetch", "j-1")
	far.Start(t)
	c.WaitHosts()
	d.rc(0, "fetched 1 file", "fetch", "j-1")
	d.wantModel(".", "j-1")
}

func TestResultsComeFromTheHostIfTheControllersHaveOnlyTheirListing(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("run", "--each", "seed=1-2", "--results", "model", "--", "sh", "-c", writeLargeModel+"; echo {seed} >other")
	a := startAgent(t, c)
	a.must("", "run", `{"command":"echo loss=0.31 >score","results":["score"],"max_runtime":"1h"}`)
	for _, id := range []string{"j-1", "j-2", "j-3"} {
		c.waitWork(id, "stored", allStored)
	}
	c.loseObjects("j-2\nj-2\n")
	c.loseObjects("loss=0.31")

	d := c.desk(t)
	d.rc(0, "fetched 2 files", "fetch", "a-1") // both members appear in one report
	d.wantModel("a-1/j-1", "j-1")
	d.wantModel("a-1/j-2", "j-2")

	read := a.must("", "files", `{"job":"j-3","path":"score","read":true}`)
	if read.Output != "loss=0.31\n" {
		t.Errorf("MCP has read %q", read.Output)
	}
}
