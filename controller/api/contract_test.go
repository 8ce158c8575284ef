package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"rcd/client"
	"rcd/fsm/command"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/wire"
)

// transcript is one request to the ancestor with its response.
type transcript struct {
	Name    string
	Request struct {
		Method, Path, Role string
		Body               json.RawMessage
	}
	Response struct {
		Status      int
		ContentType string `json:"content_type"`
		JSON        json.RawMessage
		Text        *string
	}
}

// ourFields are additional fields that the ancestor did not have.
var ourFields = []string{"steps", "cluster_id", "cards", "limit_of_device", "availability", "expected_starts",
	"lease", "devices", "output", "output_bytes", "late_exit_code", "origin", "program_missing", "code", "message", "signal", "background",
	"waiting", "reasons", "tolerating", "expected_start",
	"recoveries_remaining", "recovery_window_seconds", "automatic_returns_left", "automatic_returns_window_seconds",
	"quarantine_category", "quarantine_cause", "next_cursor", "more_jobs", "host_sheet", "host_sheet_age_seconds",
	"oldest_label_age_seconds", "max_runtime_seconds", // also of one device
}

// between contains the events on the host before a line of the transcripts.
var between = map[string]func(c *cluster, number uint64){
	"get failed": func(c *cluster, n uint64) {
		c.start(n)
		c.spool(n).print("out\nerr\n")
		c.finish(n, model.EndExited, 3, "")
	},
	"get succeeded":                 func(c *cluster, n uint64) { c.start(n); c.finish(n, model.EndExited, 0, "") },
	"idempotent repeat, other body": func(c *cluster, n uint64) { c.start(n); c.finish(n, model.EndExited, 0, "") },
	"get hold":                      func(c *cluster, n uint64) { c.start(n) },
	"get ended hold":                func(c *cluster, n uint64) { c.finish(n, model.EndKilled, 143, "cancelled") },
	"get running":                   func(c *cluster, n uint64) { c.start(n) },
	"get killed running":            func(c *cluster, n uint64) { c.finish(n, model.EndKilled, 143, "cancelled") },
	"get watchdog": func(c *cluster, n uint64) {
		c.start(n)
		c.finish(n, model.EndKilled, 143, "max_runtime exceeded (1s)")
	},
	"get idle": func(c *cluster, n uint64) { c.start(n); c.finish(n, model.EndKilled, 143, "idle: no output for 1s") },
	"get cannot start": func(c *cluster, n uint64) {
		c.finish(n, model.EndStartFailed, -1, "start: fork/exec /no/such/program: no such file or directory")
	},
	"jobs limit": func(c *cluster, n uint64) { c.start(n); c.finish(n, model.EndExited, 0, "") },
}

// subject names the submit whose job ID replaces <id> in a line; other lines use the latest job.
var subject = map[string]string{
	"get queued":                  "submit queued behind hold",
	"get queued, higher priority": "submit queued second",
	"kill by another":             "submit queued behind hold",
	"kill queued":                 "submit queued behind hold",
	"get killed queued":           "submit queued behind hold",
	"kill queued as admin":        "submit queued second",
	"get killed by admin":         "submit queued second",
	"kill hold":                   "hold",
	"get ended hold":              "hold",
}

var tokenOf = map[string]string{"client": clientToken, "worker": workerToken, "admin": adminToken, "none": "", "bad": "tok-unknown"}

// TestAncestorsTranscripts sends the requests of the transcripts to the leader and then, in a new
// cluster, to a follower. Status, content type and JSON must be those of the ancestor.
func TestAncestorsTranscripts(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		t.Run(via, func(t *testing.T) { runTranscripts(t, via, func(n *node) sendFunc { return n.do }) })
	}
}

// sendFunc sends a request and returns the response with its body.
type sendFunc func(method, path, token, body string, headers ...string) (*http.Response, string)

// serveTLS also serves the API of a node with TLS, as a controller does, and returns the address.
func (n *node) serveTLS(t *testing.T) (address string, authority *pki.Authority) {
	t.Helper()
	authority, err := pki.NewAuthority("the secret of the cluster in this test")
	if err != nil {
		t.Fatal(err)
	}
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	keyring := pki.NewKeyring(n.id, authority, func() []string { return []string{"127.0.0.1"} })
	l := mux.NewListener(inner, mux.Config{Keyring: keyring, Self: func() mux.Identity { return mux.Identity{NodeID: n.id} }})
	channel := l.Channel(mux.API)
	var passing sync.WaitGroup
	passing.Go(func() {
		for {
			conn, err := channel.Accept()
			if err != nil {
				return
			}
			select {
			case n.api.conns <- conn:
			case <-n.api.shut:
				conn.Close()
			}
		}
	})
	t.Cleanup(func() { l.Close(); passing.Wait() })
	return inner.Addr().String(), authority
}

// sendTo returns the function that sends requests to a URL like the ancestor's client, which has no
// settings for TLS.
func sendTo(t *testing.T, urlOf func(token string) string) sendFunc {
	standard := http.DefaultTransport.(*http.Transport).Clone()
	t.Cleanup(standard.CloseIdleConnections)
	return func(method, path, token, body string, _ ...string) (*http.Response, string) {
		r, err := http.NewRequest(method, urlOf(token)+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		resp, err := standard.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		raw, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp, string(raw)
	}
}

// Clients of the ancestor work with the file that rc ca prints.
func TestAncestorsTranscriptsOverTLS(t *testing.T) {
	runTranscripts(t, "c1", func(n *node) sendFunc {
		address, authority := n.serveTLS(t)
		file := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(file, authority.PEM(), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("SSL_CERT_FILE", file) // Go reads it at the first connection; no other test needs it
		return sendTo(t, func(string) string { return "https://" + address })
	})
}

// rc ui lets clients without TLS use the API.
func TestAncestorsTranscriptsThroughAProxy(t *testing.T) {
	runTranscripts(t, "c1", func(n *node) sendFunc {
		address, authority := n.serveTLS(t)
		proxies := map[string]string{} // URLs by token
		return sendTo(t, func(token string) string {
			if proxies[token] == "" {
				rc, err := client.New(client.Options{Controllers: []string{address}, Pin: authority.Pin(), Token: token})
				if err != nil {
					t.Fatal(err)
				}
				server := httptest.NewServer(rc.Proxy())
				t.Cleanup(func() { server.Close(); rc.Close() })
				proxies[token] = server.URL
			}
			return proxies[token]
		})
	})
}

func runTranscripts(t *testing.T, via string, connect func(*node) sendFunc) {
	c := newCluster(t, "c1", "c2")
	send := connect(c.nodes[via])
	c.register()
	c.must(&command.SheetPut{Host: "box", Instance: "agent-1", Sheets: []model.SheetText{{Body: "# box\nScratch is in the usual place.\n"}}})
	ids := map[string]string{}
	latest := ""
	for _, line := range readTranscripts(t) {
		id := latest
		if name, ok := subject[line.Name]; ok {
			id = ids[name]
		}
		if prepare := between[line.Name]; prepare != nil {
			number, _ := model.ParseJobID(id)
			prepare(c, number)
		}
		body := ""
		var text string
		switch {
		case json.Unmarshal(line.Request.Body, &text) == nil:
			body = text // unchanged
		case string(line.Request.Body) != "null":
			body = string(line.Request.Body)
		}
		resp, raw := send(line.Request.Method, strings.ReplaceAll(line.Request.Path, "<id>", id), tokenOf[line.Request.Role], body)
		want := line.Response
		if resp.StatusCode != want.Status || resp.Header.Get("Content-Type") != want.ContentType {
			t.Errorf("%s: got %d %q %s\nwant %d %q", line.Name, resp.StatusCode, resp.Header.Get("Content-Type"), raw, want.Status, want.ContentType)
			continue
		}
		if resp.Header.Get(wire.HeaderInstance) != "instance-of-"+via {
			t.Errorf("%s: instance %q", line.Name, resp.Header.Get(wire.HeaderInstance))
		}
		if want.Text != nil && !masked(*want.Text, raw) {
			t.Errorf("%s: got %q, want %q", line.Name, raw, *want.Text)
		}
		if string(want.JSON) != "null" {
			compareJSON(t, line.Name, want.JSON, raw)
		}
		if line.Request.Method == "POST" && resp.StatusCode == 201 {
			latest = decode[wire.Job](t, raw).ID
			ids[line.Name] = latest
		}
	}
}

func readTranscripts(t *testing.T) []transcript {
	t.Helper()
	raw, err := os.ReadFile("testdata/transcripts.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	var lines []transcript
	for _, text := range bytes.Split(bytes.TrimSpace(raw), []byte("\n")) {
		var line transcript
		if err := json.Unmarshal(text, &line); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line)
	}
	if len(lines) != 93 {
		t.Fatalf("%d transcripts, want 93", len(lines))
	}
	return lines
}

func compareJSON(t *testing.T, name string, want json.RawMessage, raw string) {
	t.Helper()
	var w, g any
	if err := json.Unmarshal(want, &w); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(raw), &g); err != nil {
		t.Errorf("%s: %v in %q", name, err, raw)
		return
	}
	for _, difference := range differences("", w, g) {
		t.Errorf("%s: %s\nin %s", name, difference, raw)
	}
}

// differences returns where got differs from want, except for volatile values.
func differences(path string, want, got any) []string {
	wrong := []string{fmt.Sprintf("%s is %v, want %v", path, got, want)}
	switch w := want.(type) {
	case map[string]any:
		g, ok := got.(map[string]any)
		if !ok {
			return wrong
		}
		var out []string
		if each, ok := w["<id>"]; ok { // a map with job IDs as keys
			if len(g) == 0 {
				return wrong
			}
			for _, key := range slices.Sorted(maps.Keys(g)) {
				out = append(out, differences(path+"."+key, each, g[key])...)
			}
			return out
		}
		for _, key := range slices.Sorted(maps.Keys(w)) {
			if _, ok := g[key]; !ok {
				out = append(out, path+"."+key+" is missing")
				continue
			}
			out = append(out, differences(path+"."+key, w[key], g[key])...)
		}
		for _, key := range slices.Sorted(maps.Keys(g)) {
			if _, ok := w[key]; !ok && !slices.Contains(ourFields, key) {
				out = append(out, path+"."+key+" is too much")
			}
		}
		return out
	case []any:
		g, ok := got.([]any)
		if !ok || len(g) != len(w) {
			return wrong
		}
		var out []string
		for i := range w {
			out = append(out, differences(fmt.Sprintf("%s[%d]", path, i), w[i], g[i])...)
		}
		return out
	case string:
		switch g := got.(type) {
		case string:
			if masked(w, g) {
				return nil
			}
		case float64:
			if w == "<int>" && g == float64(int64(g)) {
				return nil
			}
		}
		return wrong
	}
	if want != got {
		return wrong
	}
	return nil
}

var wholeSeconds = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$`)

func masked(want, got string) bool {
	switch want {
	case "<id>", "<value>", "<text>":
		return got != ""
	case "<time>":
		return wholeSeconds.MatchString(got)
	case "<int>":
		return false
	}
	return want == got
}
