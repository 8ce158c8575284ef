package client

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"rcd/internal/version"
	"rcd/relay"
	"rcd/wire"
)

// tooOld is a version that controllers did not report in their responses.
const tooOld = "0.10.0"

// release is a mock controller of one version, which may be behind a proxy.
type release struct {
	*httptest.Server

	mu       sync.Mutex // guards the next fields
	version  string
	proxy    func(http.ResponseWriter, *http.Request) (responded bool) // may be nil
	requests []string                                                  // paths
	applied  []string                                                  // request IDs
}

func newRelease(t *testing.T, version string) *release {
	t.Helper()
	c := &release{version: version}
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	return c
}

func (c *release) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, r.URL.Path)
	id := r.Header.Get(wire.HeaderRequestID)
	w.Header().Set(wire.HeaderInstance, "1")
	w.Header().Set(wire.HeaderNode, "c1")
	if c.version != tooOld {
		w.Header().Set(wire.HeaderVersion, c.version)
		id = strings.TrimSuffix(id, wire.VersionGuard)
	}
	if c.proxy != nil && c.proxy(w, r) {
		return
	}
	send := func(status int, body any) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}
	switch path := r.URL.Path; {
	case len(id) > 256:
		send(http.StatusBadRequest, wire.Error{Code: wire.CodeBadRequest})
	case strings.Contains(path, "missing"):
		send(http.StatusNotFound, wire.Error{Code: wire.CodeNotFound})
	case strings.HasSuffix(path, "/stream"):
		if conn, err := relay.Upgrade(w, r); err == nil {
			_ = conn.Close()
		}
	case r.Method != http.MethodGet:
		c.applied = append(c.applied, id)
		fallthrough
	default:
		send(http.StatusOK, struct{}{})
	}
}

func (c *release) seen() (requests, applied []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.requests), slices.Clone(c.applied)
}

func clientOfReleases(t *testing.T, all ...*release) *Client {
	t.Helper()
	o := Options{Submitter: "ann"}
	for _, one := range all {
		o.Controllers = append(o.Controllers, one.URL)
	}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func submitWithID(t *testing.T, c *Client, id string) error {
	_, err := c.Submit(t.Context(), SubmitOptions{Selector: AnyGPU, Command: []string{"true"}, RequestID: id})
	return err
}

func TestAControllerThatIsTooOldIsRefusedAndChangesNothing(t *testing.T) {
	for name, request := range map[string]func(*Client) error{
		"a read":            func(c *Client) error { _, err := c.Job(t.Context(), "j-1"); return err },
		"a rejected read":   func(c *Client) error { _, err := c.Job(t.Context(), "missing"); return err },
		"a change":          func(c *Client) error { return submitWithID(t, c, "first") },
		"a stream":          func(c *Client) error { return c.Logs(t.Context(), "j-1", io.Discard, true) },
		"a rejected stream": func(c *Client) error { return c.Logs(t.Context(), "missing", io.Discard, true) },
	} {
		old := newRelease(t, tooOld)
		err := request(clientOfReleases(t, old))
		outage, ok := errors.AsType[*OutageError](err)
		want := "c1 is older than " + version.Previous
		if !ok || outage.Code() != codeTooOld || !strings.Contains(err.Error(), want) || !strings.Contains(outage.Hint(), version.UpgradeStep) {
			t.Fatalf("%s: got %v, want %s with %q and the step", name, err, codeTooOld, want)
		}
		if requests, applied := old.seen(); len(applied) > 0 || len(requests) != 1 {
			t.Errorf("%s: requested %q and applied %q, want one request and no change", name, requests, applied)
		}
	}
}

func TestSupportedControllersApplyEachChangeOnce(t *testing.T) {
	hideHeaders := func(w http.ResponseWriter, _ *http.Request) bool {
		clear(w.Header())
		return false
	}
	for name, proxy := range map[string]func(http.ResponseWriter, *http.Request) bool{"directly": nil, "a proxy that hides headers": hideHeaders} {
		controller := newRelease(t, version.Previous)
		controller.proxy = proxy
		c := clientOfReleases(t, controller)
		first := submitWithID(t, c, "first")
		_, read := c.Job(t.Context(), "j-1")
		if err := errors.Join(first, read, submitWithID(t, c, "second")); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if requests, applied := controller.seen(); len(requests) != 3 || !slices.Equal(applied, []string{"first", "second"}) {
			t.Errorf("%s: requested %q and applied %q, want three requests and both IDs", name, requests, applied)
		}
	}
}

func TestAChangeThatAnOldControllerHasAppliedIsNoFailure(t *testing.T) {
	old := newRelease(t, tooOld)
	old.proxy = func(w http.ResponseWriter, _ *http.Request) bool { // as if it had removed the request ID
		_, _ = io.WriteString(w, "{}")
		return true
	}
	if err := submitWithID(t, clientOfReleases(t, old), "first"); err != nil {
		t.Error(err)
	}
}

func TestARefusalKeepsTheOutcomeOfAnEarlierAttemptUnknown(t *testing.T) {
	lossy, old := newRelease(t, version.Previous), newRelease(t, tooOld)
	lossy.proxy = func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusGatewayTimeout)
		return true
	}
	c := clientOfReleases(t, lossy, old).With(Options{LongRetryTimeout: 2 * backoffMin})
	if outage, ok := errors.AsType[*OutageError](submitWithID(t, c, "first")); !ok || outage.Code() != wire.CodeOutcomeUnknown {
		t.Errorf("got %v, want %s", outage, wire.CodeOutcomeUnknown)
	}
}

func TestAnOperatorCanUpgradeAnOldCluster(t *testing.T) {
	old := newRelease(t, tooOld)
	c := clientOfReleases(t, old)
	_, members := c.Members(t.Context())
	_, peers := c.RaftPeers(t.Context(), "")
	_, backup := c.Backup(t.Context())
	if err := errors.Join(members, peers, backup); err != nil {
		t.Errorf("before the upgrade: %v", err)
	}
	if err := submitWithID(t, c, "first"); err == nil {
		t.Error("the old controller was not refused")
	}
	if err := submitWithID(t, clientOfReleases(t, old, newRelease(t, version.Previous)), "first"); err != nil {
		t.Errorf("with one upgraded controller: %v", err)
	}
	old.mu.Lock()
	old.version = version.Previous
	old.mu.Unlock()
	if err := submitWithID(t, c, "first"); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}

func TestAProxyRefusesAControllerThatIsTooOld(t *testing.T) {
	old, w := newRelease(t, tooOld), httptest.NewRecorder()
	clientOfReleases(t, old).Proxy().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/jobs/j-1/kill", nil))
	if _, applied := old.seen(); len(applied) > 0 || !strings.Contains(w.Body.String(), codeTooOld) {
		t.Errorf("applied %q and responded %s, want no change and %s", applied, w.Body, codeTooOld)
	}
}
