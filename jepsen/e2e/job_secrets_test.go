package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// transcript collects what a cluster shows, by its source. It is safe for concurrent use.
type transcript struct {
	mu    sync.Mutex
	texts map[string][]byte
}

type transcriptWriter struct {
	all    *transcript
	source string
}

func (w transcriptWriter) Write(data []byte) (int, error) {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	w.all.texts[w.source] = append(w.all.texts[w.source], data...)
	return len(data), nil
}

func (all *transcript) of(source string) io.Writer { return transcriptWriter{all, source} }

// has returns an error unless a source has shown a text.
func (all *transcript) has(source, text string) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if !bytes.Contains(all.texts[source], []byte(text)) {
		return fmt.Errorf("%s lacks %q: %.2000s", source, text, all.texts[source])
	}
	return nil
}

// readablePaths returns the path of each route that reads, except the backup, and of each page, for an array and for
// jobs with and without output.
func readablePaths(t *testing.T, array string, printed, silent []string) (paths []string) {
	t.Helper()
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal([]byte(page(t, "docs/openapi.json")), &document); err != nil {
		t.Fatal(err)
	}
	patterns := []string{
		"/", "/jobs", "/jobs/{id}", "/jobs/{id}/live", "/jobs/{id}/output", "/arrays/{id}", "/devices", "/devices/{id}",
		"/hosts/box", "/users/ann", "/usage", "/cluster", "/holds/new", "/live", "/v1/explain?job={id}",
	}
	for pattern, methods := range document.Paths {
		if methods["get"] != nil && pattern != "/v1/backup" {
			patterns = append(patterns, pattern)
		}
	}
	for _, pattern := range patterns {
		ids := slices.Concat(printed, silent)
		switch {
		case strings.HasSuffix(pattern, "/stream"): // without output, its headers take seconds
			ids = printed
		case strings.Contains(pattern, "/arrays/"):
			ids = []string{array}
		case strings.Contains(pattern, "/devices/"):
			ids = []string{"box:gpu0", "box:gpu1"}
		case strings.Contains(pattern, "/members/"):
			ids = []string{"c1"}
		}
		for _, id := range ids {
			paths = append(paths, strings.ReplaceAll(pattern, "{id}", id))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// read requests paths with a token. It reads streams in the background, until ctx ends.
func (all *transcript) read(ctx context.Context, c *Cluster, streams *sync.WaitGroup, token string, paths []string) {
	c.t.Helper()
	for _, path := range paths {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Nodes[0].URL+path, nil)
		if err != nil {
			c.t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
		if strings.HasSuffix(path, "/stream") {
			request.Header.Set("Accept", "application/x-rc-stream")
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			c.t.Fatalf("%s: %v", path, err)
		}
		record := func() {
			_ = response.Header.Write(all.of(path))
			_, _ = io.Copy(all.of(path), response.Body) // a stream ends with an error
			_ = response.Body.Close()
		}
		if kind := response.Header.Get("Content-Type"); strings.HasPrefix(kind, "application/json") || strings.HasPrefix(kind, "text/html") {
			record()
		} else {
			streams.Go(record)
		}
	}
}

// Jobs of each kind print a secret, and the test searches all that their owner and an administrator can read: while
// the lease table has the value, and after their end.
func TestNothingThatTheClusterShowsHasTheSecretOfAJob(t *testing.T) {
	t.Parallel()
	value := "hf_" + rand.Text()
	stars := strings.Repeat("*", len(value))
	all := &transcript{texts: map[string][]byte{}}
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(all.of("webhooks"), r.Body) }))
	defer chat.Close()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, Env: []string{"RC_WEBHOOK_URL=" + chat.URL}})
	ann := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "ann", "--secret"))
	env := append(c.Env(ann), "HF_TOKEN="+value)
	rc := func(env []string, code int, says string, args ...string) string {
		t.Helper()
		cmd, stdout, stderr := c.RC(t.Context(), args...)
		cmd.Env = env
		err := cmd.Run()
		text := stdout.String() + stderr.String()
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(text, says) {
			t.Fatalf("rc %q: %v, want exit code %d and %q\n%s", args, err, code, says, text)
		}
		_, _ = io.WriteString(all.of("rc "+args[0]), text)
		return text
	}
	inBackup := func() bool {
		t.Helper()
		status, backup, err := c.Get(c.Nodes[0], "/v1/backup")
		if err != nil || status != http.StatusOK {
			t.Fatalf("backup: status %d, %v", status, err)
		}
		return bytes.Contains(backup, []byte(value))
	}
	ctx, stopStreams := context.WithCancel(t.Context())
	var streams sync.WaitGroup
	defer streams.Wait()
	defer stopStreams()
	all.read(ctx, c, &streams, ann, []string{"/v1/events"})

	// j-1 fails, and j-2 keeps its device. The members of a-4 wait for that.
	const prints = `echo "got $HF_TOKEN"`
	first := rc(env, 3, "got "+stars, "run", "-n", "-d", "box:gpu0", "--secret", "HF_TOKEN", "--keep", "10m", "--notify", "--", "sh", "-c", prints+"; exit 3")
	if !strings.Contains(first, "other users can read the secrets on host box") {
		t.Errorf("no warning of the shared account:\n%s", first)
	}
	rc(c.Env(ann), 0, "got "+stars, "exec", "j-2", "-n", "--", "sh", "-c", prints)
	rc(c.Env(ann), 2, "the command contains the value of the secret HF_TOKEN", "exec", "j-2", "--", "echo", value)
	rc(env, 0, "share an account", "run", "-d", "box:gpu0", "--secret", "HF_TOKEN", "--each", "x=1,2", "--detach", "--", "sh", "-c", prints+" {x}")
	paths := readablePaths(t, "a-4", []string{"j-1", "j-3"}, []string{"j-2", "j-4"})
	if !inBackup() {
		t.Fatal("the lease table lacks the value, or the search cannot find it")
	}
	all.read(ctx, c, &streams, ann, paths)
	all.read(ctx, c, &streams, AdminToken, paths)
	rc(env, 0, "secrets", "describe", "j-4")

	rc(env, 0, "", "release", "j-2")
	rc(env, 0, "", "wait", "a-4")
	rc(env, 0, "got "+stars+" 2", "logs", "a-4")
	if inBackup() {
		t.Error("the lease table has the value after the end of all jobs")
	}

	rc(c.Env(ann), 2, "your environment has no such variable", "again", "j-4")
	rc(env, 2, "the command contains the value", "again", "j-4", "--", "echo", value)
	rc(append(c.Env(ann), "HF_TOKEN=12345678"), 0, "got ******** 1", "again", "j-4")
	rc(c.Env(ann), 0, "got  1", "again", "j-4", "--unset", "HF_TOKEN")

	unlisted, listed := startAgentWith(t, env), startAgentWith(t, env, "--secret", "HF_TOKEN")
	if r := unlisted.must("", "run", `{"command":%q,"max_runtime":"1m"}`, prints); r.Output != "got \n" {
		t.Errorf("a server without --secret has passed the variable: %q", r.Output)
	}
	if _, err := unlisted.call(t.Context(), "again", `{"job":"j-4","max_runtime":"1m"}`); err == nil || !strings.Contains(err.Error(), "rc mcp --secret HF_TOKEN") {
		t.Errorf("again without --secret: %v", err)
	}
	if _, err := listed.call(t.Context(), "run", `{"command":"true","max_runtime":"1m","env":{"HF_TOKEN":"of the model"}}`); err == nil {
		t.Error("a model has replaced the secret")
	}
	last := listed.must("share an account", "run", `{"command":%q,"max_runtime":"1m","results":["token"]}`, prints+" | tee token")
	for _, r := range []toolResult{
		last, listed.must("", "again", `{"job":%q}`, last.Job), listed.must("", "files", `{"job":%q,"path":"token","read":true}`, last.Job),
	} {
		if !strings.Contains(r.Message+r.Output, "got "+stars) {
			t.Errorf("a tool has returned %+v", r)
		}
		_, _ = fmt.Fprint(all.of("MCP"), r)
	}
	_, _ = fmt.Fprint(all.of("MCP"), listed.must("HF_TOKEN", "status", `{"id":%q}`, last.Job))

	all.read(ctx, c, &streams, ann, paths)
	all.read(ctx, c, &streams, AdminToken, paths)
	for source, text := range map[string]string{ // each kind of source has shown the jobs
		"/v1/events": last.Job, "webhooks": "j-1", "/v1/audit": "job.enqueue", "/v1/raft/log": "HF_TOKEN", "/v1/jobs/j-4": "HF_TOKEN", "/jobs/j-4": "HF_TOKEN",
		"/v1/jobs/j-1/logs": stars, "/jobs/j-1/output": stars, "/v1/jobs/j-3/stream": stars, "/v1/arrays/a-4/members": "j-5",
	} {
		c.Eventually(source, func() error { return all.has(source, text) })
	}
	stopStreams()
	streams.Wait()

	c.Nodes[0].End(syscall.SIGTERM)
	for _, verb := range []string{"dump", "replay"} {
		for _, format := range []string{"text", "json"} {
			out, err := exec.Command(bin.RCD, "log", verb, c.Nodes[0].DataDir, "-o", format).CombinedOutput()
			if err != nil || !bytes.Contains(out, []byte("HF_TOKEN")) {
				t.Errorf("rcd log %s: %v\n%s", verb, err, out)
			}
			_, _ = all.of("rcd log " + verb).Write(out)
		}
	}
	for _, path := range []string{c.Nodes[0].logPath, c.Agent.logPath} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = all.of(path).Write(text)
	}

	p := planted{t: t, secrets: map[string]string{"secret": value}}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, source := range slices.Sorted(maps.Keys(all.texts)) {
		p.search(source, all.texts[source])
	}
}
