package main

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cp"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/mcp"
	"rcd/internal/auth/login"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

// startBundleHost starts a real controller, and a host that runs jobs with a bundle in a copy of it.
// It returns the URL of the controller.
func startBundleHost(t testing.TB, home string) (string, *rig.Host) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	var admin atomic.Pointer[client.Client]
	box, c := rig.StartBox(t, nodes, func(start wire.StartJob) (*exec.Cmd, error) {
		if start.Kind == model.KindHold {
			start.Command = []string{"sleep", "600"}
		}
		cmd, err := rig.InHome(home, self, "copy")(start)
		if err != nil || start.Bundle == nil {
			return cmd, err
		}
		dir := filepath.Join(home, model.JobID(start.Job))
		cmd.Dir = start.Cwd
		if !filepath.IsAbs(start.Cwd) {
			cmd.Dir = filepath.Join(dir, start.Cwd)
		}
		_, err = cp.Copier{Cluster: job.Cluster{Client: admin.Load()}}.FetchSynced(t.Context(), model.JobID(start.Job), dir, nil)
		return cmd, err
	})
	admin.Store(c)
	return nodes[0].URL(), box
}

// bundleHost is the command bundlehost of scripts.
func bundleHost(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: bundlehost")
	}
	address, box := startBundleHost(ts.Value(testKey{}).(testing.TB), ts.MkAbs("home"))
	ts.Defer(box.Stop) // before the directory of the script is removed
	ts.Setenv("RC_CONTROLLER", address)
	ts.Setenv("RC_TOKEN", rig.AdminToken)
}

// syncRig is a project with the file train.sh, and a real controller behind a proxy.
type syncRig struct {
	dir     string
	conf    config.Config
	client  *client.Client
	uploads atomic.Int32 // requests that begin one
}

// newSyncRig passes each request to intercept, which reports whether it has responded.
func newSyncRig(t *testing.T, intercept func(s *syncRig, w http.ResponseWriter, r *http.Request) bool) *syncRig {
	t.Helper()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	s := &syncRig{dir: t.TempDir()}
	s.write(t, "echo first")
	address, _ := startBundleHost(t, t.TempDir())
	target, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/bundles" {
			s.uploads.Add(1)
		}
		if intercept == nil || !intercept(s, w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() { proxy.CloseClientConnections(); proxy.Close() })
	s.conf = config.Config{Config: login.Config{Controllers: []string{proxy.URL}, Token: rig.AdminToken, Submitter: "ann@box"}, Env: os.Getenv}
	if s.client, err = s.conf.NewClient(client.Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	return s
}

func (s *syncRig) write(t *testing.T, script string) {
	if err := os.WriteFile(filepath.Join(s.dir, "train.sh"), []byte(script), 0o644); err != nil {
		t.Error(err)
	}
}

// submit submits train.sh, and returns the tracker and its messages.
func (s *syncRig) submit(ctx context.Context, o client.SubmitOptions) (*job.Tracker, string, error) {
	var messages strings.Builder
	r := job.Cluster{Client: s.client, Config: s.conf, Events: func(e job.Event) { messages.WriteString(e.String() + "\n") }}.Track(ctx, "ann@box")
	r.Files, o.Command = s.dir, []string{"sh", "train.sh"}
	err := r.Submit(r.Complete(o))
	return r, messages.String(), err
}

var onGPU0 = client.SubmitOptions{DeviceID: "box:gpu0"}

func TestInvalidJobIsRefusedBeforeAnyUpload(t *testing.T) {
	s := newSyncRig(t, nil)
	for name, tc := range map[string]struct {
		o    client.SubmitOptions
		exit int
	}{
		"unknown device":     {client.SubmitOptions{DeviceID: "box:gpu0,box:gpu9"}, failure.ExitNotFound},
		"no match":           {client.SubmitOptions{Selector: "rack=none"}, failure.ExitNotFound},
		"invalid selector":   {client.SubmitOptions{Selector: "=="}, failure.ExitUsage},
		"reserved variable":  {client.SubmitOptions{DeviceID: "box:gpu0", Env: map[string]string{"RCD_X": "1"}}, failure.ExitUsage},
		"missing directory":  {client.SubmitOptions{DeviceID: "box:gpu0", Cwd: "recipe"}, failure.ExitUsage},
		"file as directory":  {client.SubmitOptions{DeviceID: "box:gpu0", Cwd: "train.sh"}, failure.ExitUsage},
		"directory outside":  {client.SubmitOptions{DeviceID: "box:gpu0", Cwd: "../other"}, failure.ExitUsage},
		"priority too large": {client.SubmitOptions{DeviceID: "box:gpu0", Priority: 11}, failure.ExitUsage},
	} {
		if _, _, err := s.submit(t.Context(), tc.o); failure.CodeOf(err) != tc.exit || s.uploads.Swap(0) != 0 {
			t.Errorf("%s: %v with exit code %d; want %d and no upload", name, err, failure.CodeOf(err), tc.exit)
		}
	}
}

func TestASetupThatNeedsAnUpgradeIsRefusedBeforeAnyUpload(t *testing.T) {
	s := newSyncRig(t, func(_ *syncRig, w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Get("setup") == "" {
			return false
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusConflict)
		_, _ = w.Write([]byte(`{"error":"feature_refused","message":"complete the upgrade"}`))
		return true
	})
	for _, o := range []client.SubmitOptions{onGPU0, {Selector: "vram"}} {
		o.Setup = "true"
		if _, _, err := s.submit(t.Context(), o); !failure.HasCode(err, "feature_refused") || s.uploads.Swap(0) != 0 {
			t.Errorf("%+v: %v; want the refusal and no upload", o, err)
		}
	}
}

func TestFileThatChangesDuringTheUploadIsReadAgain(t *testing.T) {
	const blocks = 34 // of 1 MiB; rc keeps the first 32 of a recent file in memory
	mark := func(dir, text string) {
		f, err := os.OpenFile(filepath.Join(dir, "data"), os.O_WRONLY|os.O_CREATE, 0o644)
		if err == nil {
			_, err = f.WriteAt([]byte(text), blocks<<20-int64(len(text)))
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Error(err)
		}
	}
	s := newSyncRig(t, func(s *syncRig, _ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/v1/bundles" && s.uploads.Load() == 1 {
			mark(s.dir, "new")
		}
		return false
	})
	mark(s.dir, "old")
	s.write(t, "tail -c 3 data")
	r, messages, err := s.submit(t.Context(), onGPU0)
	if err != nil || !strings.Contains(messages, `"data"`) || s.uploads.Load() != 2 {
		t.Fatalf("%v after %d uploads: %s", err, s.uploads.Load(), messages)
	}
	var out bytes.Buffer
	if err := r.Stream(&out, &out, false); err != nil || out.String() != "new" {
		t.Errorf("output %q, %v", &out, err)
	}
}

func TestEvictedBundleIsStoredAgain(t *testing.T) {
	var submits atomic.Int32
	var edit atomic.Bool
	s := newSyncRig(t, func(s *syncRig, w http.ResponseWriter, r *http.Request) bool {
		evicted := r.URL.Path == "/v1/jobs" && submits.Add(1)%2 == 1
		if evicted {
			if edit.Load() {
				s.write(t, "echo second")
			}
			refuseAsController(w, http.StatusConflict, wire.CodeBundleMissing)
		}
		return evicted
	})
	for _, edited := range []bool{false, true} {
		edit.Store(edited)
		r, messages, err := s.submit(t.Context(), onGPU0)
		if uploads := s.uploads.Swap(0); err != nil || r.Job.Bundle == nil || uploads != 2 {
			t.Errorf("%+v, %v after %d uploads", r.Job, err, uploads)
		}
		if strings.Contains(messages, "warning: ") != edited {
			t.Errorf("edited %v: %s", edited, messages)
		}
	}
}

func refuseAsController(w http.ResponseWriter, status int, code string) {
	w.Header().Set(wire.HeaderInstance, "00000000-0000-4000-8000-000000000000")
	w.Header().Set(wire.HeaderVersion, "0.11.0")
	w.Header().Set(wire.HeaderNode, "c1")
	refuse(w, status, code, "the reason; the remedy")
}

func TestInterruptedUploadSubmitsNothing(t *testing.T) {
	ctx, interrupt := context.WithCancelCause(t.Context())
	defer interrupt(nil)
	s := newSyncRig(t, func(_ *syncRig, _ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			interrupt(job.ErrInterrupted)
		}
		return false
	})
	_, _, err := s.submit(ctx, onGPU0)
	if _, aborted := errors.AsType[*job.Aborted](err); !aborted || failure.CodeOf(err) != failure.ExitInterrupted {
		t.Errorf("got %v", err)
	}
	if jobs, err := s.client.Jobs(t.Context(), client.JobsOptions{}); err != nil || len(jobs) != 0 {
		t.Errorf("jobs: %+v, %v", jobs, err)
	}
}

func TestAgentLeavesAQueuedJobWithItsFiles(t *testing.T) {
	s := newSyncRig(t, nil)
	if _, err := s.client.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Submitter: "bob", Command: []string{"sleep", "600"}}); err != nil {
		t.Fatal(err)
	}
	tools := mcp.New(t.Context(), s.conf, time.Now)
	defer tools.Close()
	begun := time.Now()
	in := mcp.RunArgs{Command: "true", MaxRuntime: "1h", Sync: s.dir, Cwd: "/tmp", PlaceArgs: mcp.PlaceArgs{Device: "box:gpu0"}}
	a := use(t, tools, tools.Run, in, "Warning: the job starts in /tmp")
	if took := time.Since(begun); a.State != "queued" || took > 20*time.Second { // the default wait is 30 s
		t.Errorf("%+v after %s", a, took)
	}
	tools.Close()
	if left, err := s.client.Job(t.Context(), a.Job); err != nil || left.State != "queued" || left.Bundle == nil || left.SessionSeconds != 0 {
		t.Errorf("%+v, %v", left, err)
	}
}
