package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/wire"
)

// serviceNode starts a fake controller that handles requests for services with serve, and answers
// all other requests with an empty 200.
func serviceNode(t *testing.T, serve http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, wire.ServicePrefix) {
			serve(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func transportTo(t *testing.T, nodes ...*httptest.Server) *ServiceTransport {
	t.Helper()
	o := Options{Token: "token-of-rc"}
	for _, n := range nodes {
		o.Controllers = append(o.Controllers, n.URL)
	}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	transport := c.ServiceTransport("qwen")
	t.Cleanup(c.Close)
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// callService sends a request and returns the response's status and body. header contains
// alternating names and values.
func callService(t *testing.T, transport *ServiceTransport, method, path string, body io.Reader, header ...string) (string, error) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://localhost:8888"+path, body)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, text), errors.Join(err, resp.Body.Close())
}

func TestARequestForAServiceKeepsItsPathAndItsCredentials(t *testing.T) {
	transport := transportTo(t, serviceNode(t, func(w http.ResponseWriter, r *http.Request) {
		h := r.Header
		_, _ = fmt.Fprintf(w, "%s %q", r.RequestURI, []string{
			h.Get(wire.ForwardTokenHeader), h.Get(wire.ForwardHostHeader), h.Get("Authorization"), h.Get(wire.CallerHeader), h.Get("Accept-Encoding"),
		})
	}))
	got, err := callService(t, transport, "GET", "/a%2Fb//c?x=1;y=%zz", nil, "Authorization", "token of-jupyter", wire.CallerHeader, "eve", wire.ForwardHostHeader, "other")
	if want := `200 /s/qwen/a%2Fb//c?x=1;y=%zz ["token-of-rc" "localhost:8888" "token of-jupyter" "" ""]`; got != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestARequestThatAServiceMayHaveReceivedIsNotRepeated(t *testing.T) {
	var received atomic.Int32
	serve := func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/cut") {
			received.Add(1)
			panic(http.ErrAbortHandler)
		}
	}
	transport := transportTo(t, serviceNode(t, serve), serviceNode(t, serve))
	for _, method := range []string{"GET", "POST"} {
		received.Store(0)
		if _, err := callService(t, transport, "GET", "/", nil); err != nil { // opens a connection to reuse
			t.Fatal(err)
		}
		if _, err := callService(t, transport, method, "/cut", nil); !errors.Is(err, ErrRequestCut) || received.Load() != 1 {
			t.Errorf("%s: %v after %d requests, want ErrRequestCut after one", method, err, received.Load())
		}
	}
}

func TestARequestThatNoServiceHasReceivedGoesToTheNextController(t *testing.T) {
	echo := func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }
	refuse := func(code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			if code != "" {
				w.Header().Set(wire.ServiceErrorHeader, code)
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	for code, want := range map[string]string{wire.CodeNoLeader: "200 hello", wire.CodeServiceUnavailable: "503 ", "": "503 "} {
		transport := transportTo(t, serviceNode(t, refuse(code)), serviceNode(t, echo))
		if got, err := callService(t, transport, "POST", "/", strings.NewReader("hello")); got != want || err != nil {
			t.Errorf("after the code %q: %q, %v, want %q", code, got, err, want)
		}
	}

	first := serviceNode(t, echo)
	transport := transportTo(t, first, serviceNode(t, echo))
	for _, when := range []string{"before", "after"} {
		if got, err := callService(t, transport, "POST", "/", strings.NewReader("hello")); got != "200 hello" || err != nil {
			t.Errorf("%s the end of a controller: %q, %v", when, got, err)
		}
		first.Close()
		transport.CloseIdleConnections()
	}
}
