package gateway

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"testing"

	"rcd/model"
)

// rewritten prepares to proxy a request for /s/m/a/b with the token "secret". It returns the
// proxy's state, and the rewritten request that the service would receive.
func rewritten(forwarded bool, header http.Header) (*exchange, *http.Request) {
	in := httptest.NewRequest(http.MethodGet, "http://gpu-1:7400/s/m/a/b", nil)
	in.Header = header
	x := &exchange{client: httptest.NewRecorder(), path: "/a/b"}
	x.Request = Request{Service: &model.Service{Name: "m", Listener: "127.0.0.1:20001"}, Path: "/a/b", Token: "secret", Forwarded: forwarded}
	out := in.Clone(in.Context())
	x.rewriteRequest(&httputil.ProxyRequest{In: in, Out: out})
	return x, out
}

func responded(t *testing.T, forwarded bool, header http.Header) http.Header {
	t.Helper()
	x, out := rewritten(forwarded, http.Header{})
	if err := x.rewriteResponse(&http.Response{Header: header, Request: out}); err != nil {
		t.Fatal(err)
	}
	return header
}

func TestARedirectCannotSendTheCallersTokenToTheAPI(t *testing.T) {
	for location, want := range map[string]string{
		"/x%2Fy?q=1#f":               "/s/m/x%2Fy?q=1#f",
		"c/":                         "/s/m/a/c/",
		"?q":                         "/s/m/a/b?q",
		"/s/m/x":                     "/s/m/x",
		"http://localhost":           "/s/m/",
		"http://127.0.0.1:8000/x":    "/s/m/x",
		"https://example.com/x":      "https://example.com/x",
		"vscode:open":                "vscode:open",
		"/s/other/":                  "/s/m/s/other/",
		"/../../v1/jobs":             "/s/m/v1/jobs",
		"../../../v1/jobs":           "/s/m/v1/jobs",
		"/s/m/%2e%2E/.%2e/v1/jobs":   "/s/m/v1/jobs",
		"https://GPU-1:7400/v1/jobs": "/s/m/v1/jobs",
		"//gpu-1:7400/v1/jobs":       "/s/m/v1/jobs",
		"https:../../../v1/jobs":     "",
		"/%zz/../../../v1/jobs":      "",
	} {
		if got := responded(t, false, http.Header{"Location": {location}}).Get("Location"); got != want {
			t.Errorf("%s has become %q, want %q", location, got, want)
		}
	}
}

func TestARedirectCannotSendAnAPIKeyToAnotherHost(t *testing.T) {
	for location, want := range map[string]string{"http://localhost:20001/x": "/s/m/x", "https://example.com/x": "", "//example.com/x": ""} {
		x, out := rewritten(false, http.Header{"X-Api-Key": {"secret"}})
		h := http.Header{"Location": {location}}
		if err := x.rewriteResponse(&http.Response{Header: h, Request: out}); err != nil || h.Get("Location") != want || h.Get("Vary") != "X-Api-Key" {
			t.Errorf("%s: want the location %q and Vary, got %v, error %v", location, want, h, err)
		}
	}
}

func TestHostAlwaysHasAPort(t *testing.T) {
	for listener, want := range map[string]string{"127.0.0.1:20001": "localhost:20001", "[::]:20002": "localhost:20002", "": "localhost:80"} {
		x := exchange{Request: Request{Service: &model.Service{Listener: listener}}}
		if got := x.host(); got != want {
			t.Errorf("listener %q: got %q, want %q", listener, got, want)
		}
	}
}

func TestAProgramCannotInstructNginx(t *testing.T) {
	for _, forwarded := range []bool{false, true} {
		h := responded(t, forwarded, http.Header{"X-Accel-Redirect": {"/s/other/"}, "X-Accel-Buffering": {"yes"}})
		if h.Get("X-Accel-Redirect") != "" || h.Get("X-Accel-Buffering") != "no" {
			t.Errorf("want no redirect and no buffering, got %v", h)
		}
	}
}

func TestHeadersForTheProgram(t *testing.T) {
	for _, c := range []struct {
		forwarded         bool
		name, value, want string
	}{
		{false, "Upgrade", "WebSocket", "WebSocket"},
		{false, "Upgrade", "h2c", ""},
		{true, "Upgrade", "websocket, h2c", ""},
		{false, "X-Auth-Token", "secret", ""},
		{true, "Authorization", "Bearer secret", ""},
		{true, "Authorization", "Bearer of-jupyter", "Bearer of-jupyter"},
		{false, "X-Api-Key", "of-the-program", "of-the-program"},
		{false, "Origin", "https://GPU-1:7400", "http://localhost:20001"},
		{false, "Origin", "http://gpu-1:7400", "http://localhost:20001"},
		{false, "Origin", "https://gpu-1:8000", "https://gpu-1:8000"},
		{false, "Origin", "null", "null"},
		{true, "Origin", "http://gpu-1:7400", "http://gpu-1:7400"},
		{false, "X-Forwarded-Proto", "https", "https"},
		{false, "X-Forwarded-Proto", "other", "http"},
	} {
		if _, out := rewritten(c.forwarded, http.Header{c.name: {c.value}}); out.Header.Get(c.name) != c.want {
			t.Errorf("%+v: got %q", c, out.Header.Get(c.name))
		}
	}
}
