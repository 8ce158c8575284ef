package main

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/codec"
	"rcd/internal/testing/exe"
	"rcd/model"
	"rcd/wire"
)

// countingController has one finished job, j-1, whose stored results are empty. It records
// connections and requests.
type countingController struct {
	*httptest.Server
	tokenName string
	checks    atomic.Int32 // health checks
	// beforeEnd, if not nil, makes the job appear as running at first. The controller calls it
	// before reporting that the job has ended.
	beforeEnd func()
	started   atomic.Bool

	mu  sync.Mutex // guards log
	log []string
}

const healthPadding = 1 << 20

var countedJob = wire.Job{ID: "j-1", Kind: "job", State: "succeeded", ExitCode: new(int), Submitter: "ann@box", Results: []string{"out"},
	Work: &wire.Work{Hosts: []string{"box"}, Stored: &wire.StoredResults{Files: 1, Complete: true}}}

func newCountingController(t *testing.T, tokenName string) *countingController {
	c := &countingController{tokenName: tokenName}
	c.Server = httptest.NewUnstartedServer(http.HandlerFunc(c.serve))
	c.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew {
			c.record("connect")
			_ = conn.(*net.TCPConn).SetWriteBuffer(healthPadding / 16) // only the test's timing depends on it
		}
	}
	c.Start()
	t.Cleanup(c.Close)
	return c
}

func (c *countingController) serve(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/v1/whoami":
		c.record("whoami")
		reply(w, http.StatusOK, wire.Whoami{Name: c.tokenName})
	case "/healthz":
		// The body exceeds the socket buffers, so a check counts only once rc is reading it. rc reads
		// one after another, and has by then released the connections of the other checks.
		reply(w, http.StatusOK, strings.Repeat(" ", healthPadding))
		c.checks.Add(1)
	case "/v1/jobs":
		reply(w, http.StatusOK, map[string]any{"jobs": []wire.Job{countedJob}})
	case "/v1/jobs/j-1":
		if c.beforeEnd != nil && !c.started.Swap(true) {
			running := countedJob
			running.State = "running"
			reply(w, http.StatusOK, wire.JobView{Job: running})
			return
		}
		if c.beforeEnd != nil {
			c.beforeEnd()
		}
		c.record("job")
		reply(w, http.StatusOK, wire.JobView{Job: countedJob})
	case "/v1/results/read":
		var page wire.ResultsPageRequest
		_ = json.NewDecoder(r.Body).Decode(&page) // the log shows a failure
		c.record("results of " + page.Submitter)
		_ = codec.WriteMessage(w, wire.JobResults{Job: "j-1", Layer: &model.Layer{}}, wire.MaxJobResults)
	default:
		c.record(r.URL.Path)
		http.NotFound(w, r)
	}
}

func (c *countingController) record(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = append(c.log, what)
}

// take returns what has been recorded since the last call.
func (c *countingController) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	log := c.log
	c.log = nil
	return log
}

// run runs rc, and returns what the controller has recorded, and the stderr of rc.
func (c *countingController) run(t *testing.T, args ...string) (log []string, stderr string) {
	p := startable(t, args...)
	p.Dir = t.TempDir()
	p.Env = append(p.Env, "RC_CONTROLLER="+c.URL, "RC_TOKEN="+wire.TokenPrefix+"secret", "XDG_CACHE_HOME="+t.TempDir())
	_ = p.Run() // the log shows what has happened
	return c.take(), p.stderr.String()
}

func occurrences(log []string, what string) int {
	return len(slices.DeleteFunc(slices.Clone(log), func(entry string) bool { return entry != what }))
}

// waitUntil polls a condition, and reports whether it has become true.
func waitUntil(condition func() bool) bool {
	for end := time.Now().Add(awaitWithin / 2); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

func TestACommandConnectsOnceAndKeepsItsIdentity(t *testing.T) {
	for _, tc := range []struct{ args, tokenName, owner string }{
		{"fetch last", "", "ann@box"},
		{"fetch last --as bob", "", "bob"},
		{"fetch 1 --as bob", "cat", "cat"},
		{"files last", "", "ann@box"},
	} {
		log, stderr := newCountingController(t, tc.tokenName).run(t, strings.Fields(tc.args)...)
		if occurrences(log, "connect") != 1 || occurrences(log, "whoami") != 1 || !slices.Contains(log, "results of "+tc.owner) {
			t.Errorf("rc %s: %q; want one connection, one whoami and the results of %s; stderr: %s", tc.args, log, tc.owner, stderr)
		}
	}
}

func TestAFetchConnectsWhileTheJobRuns(t *testing.T) {
	c := newCountingController(t, "")
	begun := time.Now()
	c.beforeEnd = sync.OnceFunc(func() {
		// Hold the job's end until rc has opened its connections.
		if !waitUntil(func() bool { return c.checks.Load() >= fetchConnections }) {
			t.Errorf("rc prepared %d connections, want %d", c.checks.Load(), fetchConnections)
		}
		if took := time.Since(begun); took < prepareAfter {
			t.Errorf("rc prepared them after %v, which delays the end of a short job", took)
		}
		c.take()
	})
	log, stderr := c.run(t, "wait", "j-1", "--fetch")
	if slices.Contains(log, "connect") || slices.Contains(log, "whoami") || !slices.Contains(log, "results of ann@box") {
		t.Errorf("after the job's end: %q; want its results without a connection or a whoami; stderr: %s", log, stderr)
	}
}

func TestAFetchDoesNotRequestAJobThatHasJustEnded(t *testing.T) {
	c := newCountingController(t, "")
	env := map[string]string{"RC_CONTROLLER": c.URL, "RC_TOKEN": "secret", "RC_SUBMITTER": "ann@box", "RC_CONFIG": filepath.Join(t.TempDir(), "none")}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	conf := config.Load("", func(name string) string { return env[name] }, io.Discard)
	api, err := conf.NewClient(client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	ended := countedJob
	_, err = fetch.Run(t.Context(), job.Cluster{Client: api, Config: conf, Now: time.Now}, "j-1", fetch.Options{Here: t.TempDir(), Ended: &ended})
	if got, want := c.take(), []string{"connect", "results of ann@box"}; !slices.Equal(got, want) {
		t.Errorf("the controller received %q, want %q; error: %v", got, want, err)
	}
}

func TestFilesAreListedDuringTheDeviceCheck(t *testing.T) {
	git, err := exec.LookPath("git")
	if err != nil {
		t.Skip("git is not installed")
	}
	var askedForLimit atomic.Bool
	tools := t.TempDir()
	listed := filepath.Join(tools, "listed")
	s := newSyncRig(t, func(_ *syncRig, _ http.ResponseWriter, r *http.Request) bool {
		hasListed := func() bool {
			_, err := os.Stat(listed)
			return err == nil
		}
		if r.URL.Path == "/v1/settings" {
			askedForLimit.Store(true)
		}
		if strings.Contains(r.URL.Path, "gpu0") && !waitUntil(func() bool { return hasListed() && askedForLimit.Load() }) {
			t.Error("rc waits for the device check before it lists the files or opens a second connection")
		}
		return false
	})
	if out, err := exec.Command(git, "init", s.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	script := "#!/bin/sh\ncase \"$*\" in *ls-files*) : >'" + listed + "';; esac\nexec '" + git + "' \"$@\"\n"
	if err := exe.Write(filepath.Join(tools, "git"), script); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", tools+string(os.PathListSeparator)+os.Getenv("PATH"))
	if _, _, err := s.submit(t.Context(), onGPU0); err != nil {
		t.Fatal(err)
	}
}
