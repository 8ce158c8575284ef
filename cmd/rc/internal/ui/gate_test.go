package ui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestABrowserIsRefusedWithAPageAndAProgramWithJSON(t *testing.T) {
	g := NewGate(http.NotFoundHandler(), func(string) {})
	code, _ := g.Access()
	for _, test := range []struct {
		name, path, accept string
		status             int
		kind, text         string
	}{
		{"first use", "/?code=" + code, "text/html", 200, "text/html", "Continue"},
		{"second use", "/?code=" + code, "text/html", 403, "text/html", "the last one that rc ui has printed"},
		{"earlier run", "/?code=OLD", "*/*", 403, "text/html", "the last one that rc ui has printed"},
		{"bookmark", "/jobs/j-1", "text/html,*/*;q=0.8", 401, "text/html", "rc ui has printed"},
		{"program", "/v1/jobs", "application/json", 401, "application/json", `"unauthorized"`},
	} {
		r := httptest.NewRequest("GET", "http://127.0.0.1"+test.path, nil)
		r.Header.Set("Accept", test.accept)
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		kind, body := w.Header().Get("Content-Type"), w.Body.String()
		if w.Code != test.status || !strings.HasPrefix(kind, test.kind) || !strings.Contains(body, test.text) {
			t.Errorf("%s: %d %s %s, want %d %s with %q", test.name, w.Code, kind, body, test.status, test.kind, test.text)
		}
		if next, token := g.Access(); strings.Contains(body, next) || strings.Contains(body, token) {
			t.Errorf("%s: the response contains a secret: %s", test.name, body)
		}
	}
}

// Every account of the machine and every web page in its browsers can send requests to 127.0.0.1.
func TestGateRefusesOtherPagesAndAccounts(t *testing.T) {
	passed := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	g := NewGate(passed, func(string) {})
	cookie, bearer := g.cookie.Name+"="+g.cookie.Value, "Bearer "+g.token
	for name, test := range map[string]struct {
		host, headers string // Name: value|…
		want          int
	}{
		"no credentials":               {"127.0.0.1:80", "", 401},
		"wrong token":                  {"127.0.0.1:80", "Authorization: Bearer x", 401},
		"empty token":                  {"127.0.0.1:80", "Authorization: Bearer ", 401},
		"wrong cookie":                 {"127.0.0.1:80", "Cookie: " + g.cookie.Name + "=x", 401},
		"token as a cookie":            {"127.0.0.1:80", "Cookie: " + g.cookie.Name + "=" + g.token, 401},
		"program":                      {"127.0.0.1:80", "Authorization: " + bearer, 204},
		"browser":                      {"127.0.0.1:80", "Cookie: " + cookie + "|Sec-Fetch-Site: none", 204},
		"page of the dashboard":        {"localhost:81", "Cookie: " + cookie + "|Sec-Fetch-Site: same-origin|Origin: http://localhost:81", 204},
		"forwarded by ssh, IPv6":       {"[::1]:9000", "Cookie: " + cookie + "|Origin: http://[::1]:9000", 204},
		"without a port":               {"[::1]", "Cookie: " + cookie, 204},
		"name of another page":         {"evil.example:80", "Cookie: " + cookie, 403},
		"name of another page, token":  {"evil.example", "Authorization: " + bearer, 403},
		"name that starts like ours":   {"127.0.0.1.evil.example:80", "Authorization: " + bearer, 403},
		"another page":                 {"127.0.0.1:80", "Cookie: " + cookie + "|Origin: http://evil.example", 403},
		"sandboxed page":               {"127.0.0.1:80", "Cookie: " + cookie + "|Origin: null", 403},
		"another port of this machine": {"127.0.0.1:80", "Cookie: " + cookie + "|Origin: http://127.0.0.1:81", 403},
		"another port, without Origin": {"127.0.0.1:80", "Cookie: " + cookie + "|Sec-Fetch-Site: same-site", 403},
		"image in another page":        {"127.0.0.1:80", "Cookie: " + cookie + "|Sec-Fetch-Site: cross-site", 403},
		"another page with the token":  {"127.0.0.1:80", "Authorization: " + bearer + "|Origin: http://evil.example", 403},
	} {
		r := httptest.NewRequest("GET", "/v1/state", nil)
		r.Host = test.host
		for _, header := range strings.Split(test.headers, "|") {
			if key, value, ok := strings.Cut(header, ": "); ok {
				r.Header.Set(key, value)
			}
		}
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		if w.Code != test.want {
			t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, test.want)
		}
	}
}
