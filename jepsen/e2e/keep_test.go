package e2e

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/wire"
)

func TestACorrectedJobTakesOverTheKeptDevicesAheadOfTheQueue(t *testing.T) {
	t.Parallel()
	var notice atomic.Pointer[wire.Webhook]
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var w wire.Webhook
		if json.NewDecoder(r.Body).Decode(&w) == nil && strings.Contains(w.Text, "keeps its devices") {
			notice.CompareAndSwap(nil, &w)
		}
	}))
	defer chat.Close()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Env: []string{"RC_WEBHOOK_URL=" + chat.URL}})
	dir := t.TempDir()
	write := func(script string) {
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, "src"), 0o700), os.WriteFile(filepath.Join(dir, "src", "train"), []byte(script), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	run := func(code int, messages []string, args ...string) string {
		t.Helper()
		out, stderr, got := c.exitOf("", args...)
		if got != code || slices.ContainsFunc(messages, func(m string) bool { return !strings.Contains(stderr, m) }) {
			t.Fatalf("rc %q: exit code %d, want %d and %q\n%s", args, got, code, messages, stderr)
		}
		t.Log(stderr)
		return out
	}
	job := func(id string) wire.Job {
		t.Helper()
		var view wire.JobView
		if err := json.Unmarshal([]byte(c.MustRC("describe", id, "-o", "json")), &view); err != nil {
			t.Fatal(err)
		}
		return view.Job
	}

	write("echo $RATE > trace; exit 3")
	kept := []string{"hold j-2 keeps its devices", "rc again j-1 --resume --sync "}
	run(3, kept, "run", "-n", "--keep", "15m", "--max-runtime", "1h", "--sync", dir, "--cwd", "src", "--env", "RATE=0.1", "--", "sh", "train")
	run(3, kept, "wait", "j-1")
	waiting := c.submit("run", "--as", "bob", "--detach", "--", "sleep", "1000")
	c.Eventually("the notification", func() error {
		if w := notice.Load(); w == nil || w.Job != "j-1" || !slices.Equal(w.Notify, []string{job("j-1").Submitter}) || strings.Contains(w.Text, "train") {
			return errors.New("none for the owner, without the command")
		}
		return nil
	})

	c.wantOutput("0.1\n0.1\n", "exec", "j-1", "--", "sh", "-c", "cat trace; echo $RATE")
	copied := filepath.Join(t.TempDir(), "trace")
	c.MustRC("cp", "j-2:trace", copied)
	if text, err := os.ReadFile(copied); string(text) != "0.1\n" {
		t.Errorf("copied %q: %v", text, err)
	}

	// The first correction fails too, so its devices are kept again.
	write("exit 4")
	run(4, []string{"takes over the devices of hold j-2", "the rest of the earlier time limit", "keeps its devices"}, "again", "j-2", "--sync", dir)
	hold := c.lastJob()
	if second := job(hold.HeldAfter); second.MaxRuntimeSeconds >= 3600 || second.Lease == job("j-2").Lease {
		t.Errorf("the job has no lease of its own, or its whole time limit: %+v", second)
	}
	write("echo trained with $RATE")
	if state := job(waiting).State; state != "queued" {
		t.Fatalf("the waiting job is %s", state)
	}
	if out := run(0, []string{"takes over"}, "again", hold.HeldAfter, "--sync", dir, "--no-wait"); out != "trained with 0.1\n" {
		t.Errorf("printed %q", out)
	}
	c.state(waiting, "running")

	run(0, []string{"queued as usual"}, "again", hold.HeldAfter, "--detach")
	if j := c.lastJob(); j.State != "queued" || j.MaxRuntimeSeconds != 3600 {
		t.Errorf("without the hold, a job must wait, with the requested time limit: %+v", j)
	}
}
