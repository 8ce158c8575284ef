package client_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/filecopy"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withoutLogin hides the login of the user running the tests, and returns a temporary configuration
// directory.
func withoutLogin(t *testing.T) string {
	dir := t.TempDir()
	t.Setenv("RC_CONFIG", filepath.Join(dir, "config.yaml"))
	for _, name := range []string{"RC_CONTROLLER", "RC_TOKEN", "RC_CA_PIN", "RC_CONTEXT", "RC_SUBMITTER"} {
		t.Setenv(name, "")
	}
	return dir
}

func TestConnectUsesTheLoginOrTheEnvironment(t *testing.T) {
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	rig.StartBox(t, nodes, nil)
	logins := filepath.Join(withoutLogin(t), "logins.yaml")
	submitter := func() string {
		t.Helper()
		c, err := client.Connect()
		noError(t, err)
		defer c.Close()
		job, err := c.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}})
		noError(t, err)
		return job.Submitter
	}
	noError(t, os.WriteFile(logins, fmt.Appendf(nil, "current-context: lab\ncontexts:\n  lab: {controller: %q, token: %q, ca_pin: %q, submitter: ann}\n",
		nodes[0].Addr, rig.AdminToken, rig.Pin()), 0o600))
	if got := submitter(); got != "ann" {
		t.Errorf("with a login, the submitter is %q", got)
	}
	if _, err := client.LoadOptions("other"); err == nil || !strings.Contains(err.Error(), "available: lab") {
		t.Errorf("an unknown context: %v", err)
	}
	noError(t, os.WriteFile(logins, []byte("contexts: ["), 0o600))
	if _, err := client.Connect(); err == nil || !strings.Contains(err.Error(), logins) {
		t.Errorf("an invalid file: %v", err)
	}
	t.Setenv("RC_CONTROLLER", nodes[0].URL())
	t.Setenv("RC_TOKEN", rig.AdminToken)
	t.Setenv("RC_SUBMITTER", "bob")
	if got := submitter(); got != "bob" {
		t.Errorf("with variables, the submitter is %q", got)
	}
}

func TestJobsWaitForAHoldOfAnyGPU(t *testing.T) {
	ctx := t.Context()
	_, c := rig.StartBox(t, rig.Start(t, rig.Config{Controllers: 1}), nil)
	hold, err := c.Hold(ctx, client.HoldOptions{Selector: client.AnyGPU, Submitter: "ann", Reason: "profiling", TTL: time.Hour})
	noError(t, err)
	hold, err = c.WaitScheduled(ctx, hold.ID, nil)
	noError(t, err)
	if hold.Kind != model.KindHold.String() || hold.DeviceID == "" || hold.MaxRuntimeSeconds != 3600 {
		t.Fatalf("the hold is %+v", hold)
	}

	one := client.SubmitOptions{DeviceID: hold.DeviceID, Submitter: "bob", Command: []string{"train"}}
	if _, err := c.SubmitAll(ctx, []client.SubmitOptions{one, {DeviceID: "box:gpu9", Submitter: "bob", Command: one.Command}}, ""); err == nil {
		t.Fatal("a job for an unknown device is accepted")
	}
	id := client.NewRequestID()
	jobs, err := c.SubmitAll(ctx, []client.SubmitOptions{one, one}, id)
	noError(t, err)
	again, err := c.SubmitAll(ctx, []client.SubmitOptions{one, one}, id)
	noError(t, err)
	if len(jobs) != 2 || again[1].ID != jobs[1].ID {
		t.Fatalf("the same request returned %+v and %+v", jobs, again)
	}

	var positions []int
	job, err := c.WaitScheduled(ctx, jobs[1].ID, func(position int) {
		positions = append(positions, position)
		if position == 2 {
			noError(t, c.Kill(ctx, jobs[0].ID, "bob"))
			return
		}
		_, err := c.Release(ctx, hold.ID, "ann", false)
		noError(t, err)
	})
	noError(t, err)
	if !slices.Equal(positions, []int{2, 1}) || job.DeviceID != hold.DeviceID {
		t.Fatalf("positions %v, then %+v", positions, job)
	}
}

func TestJobViewSinceAndDescribeSinceWaitForAChange(t *testing.T) {
	ctx := t.Context()
	_, c := rig.StartBox(t, rig.Start(t, rig.Config{Controllers: 1}), nil)
	job, err := c.Submit(ctx, client.SubmitOptions{DeviceID: "box:gpu0", Submitter: "ann", Command: []string{"train"}})
	noError(t, err)
	_, err = c.Watch(ctx, job.ID, func(v *wire.JobView) bool { return v.Job.State == model.JobRunning.String() })
	noError(t, err)
	_, index, err := c.JobViewSince(ctx, job.ID, client.Since{})
	noError(t, err)
	brief := func() context.Context {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		t.Cleanup(cancel)
		return ctx
	}
	if _, _, err := c.JobViewSince(brief(), job.ID, client.Since{Index: index}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a job without a change: %v", err)
	}
	d, unchanged, err := c.DescribeSince(ctx, "box:gpu1", client.Since{})
	noError(t, err)
	if _, _, err := c.DescribeSince(brief(), d.Device.ID, client.Since{Index: unchanged}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a device without a change: %v", err)
	}
	noError(t, c.Kill(ctx, job.ID, "ann"))
	if _, next, err := c.JobViewSince(ctx, job.ID, client.Since{Index: index}); err != nil || next <= index {
		t.Fatalf("after a change: index %d after %d, %v", next, index, err)
	}
}

func TestStreamLogsAndAttachTTYLastUntilTheEndOfTheJob(t *testing.T) {
	ctx := t.Context()
	_, c := rig.StartBox(t, rig.Start(t, rig.Config{Controllers: 1}), rig.InHome(t.TempDir()))
	o := client.SubmitOptions{DeviceID: "box:gpu0", Submitter: "ann", Command: []string{"sh", "-c", "echo one; echo two"}}
	job, err := c.Submit(ctx, o)
	noError(t, err)
	var out bytes.Buffer
	if err := c.StreamLogs(ctx, job.ID, &out); err != nil || out.String() != "one\ntwo\n" {
		t.Fatalf("the output is %q, %v", &out, err)
	}

	// The job stands in for a terminal job, because the fake host forwards stdin only through
	// pipes.
	o.Stdio, o.Command = model.StdioPipe.String(), []string{"sh", "-c", `read name; echo "hello $name"`}
	job, err = c.Submit(ctx, o)
	noError(t, err)
	keyboard, keys := io.Pipe() // the input never reaches EOF, like a terminal
	defer func() { noError(t, keys.Close()) }()
	out.Reset()
	err = c.AttachTTY(ctx, job.ID, client.TTY{In: io.MultiReader(strings.NewReader("ann\n"), keyboard), Out: &out})
	if err != nil || !strings.Contains(out.String(), "hello ann") {
		t.Fatalf("the terminal shows %q, %v", &out, err)
	}
}

func TestCopyToAndCopyFromWorkWhileAnotherUserHoldsTheDevice(t *testing.T) {
	ctx, home, here := t.Context(), t.TempDir(), t.TempDir()
	_, c := rig.StartBox(t, rig.Start(t, rig.Config{Controllers: 1}), withHolds(t, home))
	_, err := c.Hold(ctx, client.HoldOptions{DeviceID: "box:gpu0", Submitter: "bob", Reason: "profiling", TTL: time.Hour})
	noError(t, err)
	paths := func(local, remote string) client.CopyOptions {
		return client.CopyOptions{DeviceID: "box:gpu0", Submitter: "ann", Local: here + "/" + local, Remote: remote}
	}
	exists := func(name string) {
		t.Helper()
		_, err := os.Lstat(name)
		noError(t, err)
	}
	noError(t, os.MkdirAll(here+"/src/sub", 0o700))
	noError(t, os.WriteFile(here+"/src/model", []byte("weights"), 0o600))
	noError(t, os.Symlink("../model", here+"/src/sub/inside"))

	noError(t, os.Mkdir(home+"/work", 0o700))
	// Without a trailing slash, "work" is the new name of "src", even though that directory exists.
	_, err = c.CopyTo(ctx, paths("src", "work"))
	noError(t, err)
	exists(home + "/work/model")
	_, err = c.CopyTo(ctx, paths("src/", "work/"))
	noError(t, err)
	exists(home + "/work/src/model")
	t.Chdir(here + "/src/sub")
	dot := paths("", "named/")
	dot.Local = "."
	_, err = c.CopyTo(ctx, dot)
	noError(t, err)
	exists(home + "/named/sub/inside")
	for _, nameless := range []string{"", ".", "~", "work/.."} {
		if got, err := c.CopyFrom(ctx, paths("", nameless)); err == nil {
			t.Errorf("%q was copied over the destination: %+v", nameless, got)
		}
	}

	sum := fmt.Sprintf("%x", sha256.Sum256([]byte("weights")))
	for _, resumed := range []int64{0, 7} {
		got, err := c.CopyFrom(ctx, paths("", "work/model"))
		if err != nil || got.JobID == "" || got.Path != here+"/model" || got.Bytes != 7 || got.ResumedFrom != resumed || got.SHA256 != sum {
			t.Fatalf("with %d bytes at the destination: %+v, %v", resumed, got, err)
		}
	}
	if _, err := c.CopyTo(ctx, paths("src", "work/model")); !errors.Is(err, client.ErrCopyTarget) {
		t.Errorf("a directory replaces a file: %v", err)
	}

	_, err = c.CopyFrom(ctx, paths("back", "work/src"))
	noError(t, err)
	exists(here + "/back/sub/inside")
	noError(t, os.Symlink("../../secret", home+"/work/src/sub/outside"))
	o := paths("links", "work/src")
	if _, err := c.CopyFrom(ctx, o); !errors.Is(err, filecopy.ErrOutsideLink) {
		t.Fatalf("a link that leads out: %v", err)
	}
	o.OutsideLinks = true
	_, err = c.CopyFrom(ctx, o)
	noError(t, err)
	exists(here + "/links/sub/outside")
}

// This test runs the examples against a test cluster. They have no Output comment, because go test
// would then run them against the developer's own cluster.
func TestTheExamplesRun(t *testing.T) {
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	rig.StartBox(t, nodes, withHolds(t, t.TempDir()))
	out, err := os.Create(filepath.Join(withoutLogin(t), "stdout"))
	noError(t, err)
	t.Setenv("RC_CONTROLLER", nodes[0].URL())
	t.Setenv("RC_TOKEN", rig.AdminToken)
	stdout := os.Stdout
	defer func() { os.Stdout = stdout }()
	os.Stdout = out
	Example()
	ExampleClient_Hold()
	ExampleClient_CopyTo()
	ExampleClient_AttachTTY()
	noError(t, out.Close())
	got, err := os.ReadFile(out.Name())
	if want := "training\nsucceeded\ninside the hold\n7 bytes\non a terminal\n"; err != nil || string(got) != want {
		t.Errorf("the examples print %q, want %q; %v", got, want, err)
	}
}

// withHolds returns a rig.Command that runs jobs and file transfers in home. For a hold (an
// interactive GPU reservation), it runs a process that waits to be killed.
func withHolds(t *testing.T, home string) rig.Command {
	command := rig.InHome(home, self(t)...)
	return func(start wire.StartJob) (*exec.Cmd, error) {
		if start.Kind == model.KindHold {
			start.Command = []string{"sleep", "3600"}
		}
		return command(start)
	}
}
