package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestAProgramGetsItsOwnCredentialsAndNoneOfRc(t *testing.T) {
	g := NewServiceGate(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%s %q %q", r.URL, r.Header["Authorization"], r.Header["Cookie"])
		_, _ = fmt.Fprint(w, r.Header["X-Api-Key"], r.Header["Referer"])
	}), func(string) {})
	cookie := "Cookie: " + g.cookie.Name + "=" + g.cookie.Value
	first, _ := g.Access()
	for _, test := range []struct{ name, path, headers, want string }{
		{"no credentials", "/", "Authorization: token of-jupyter", "rc forward has printed"},
		{"client of OpenAI", "/", "User-Agent: OpenAI/Go 3", `{"error":{"type":"unauthorized"`},
		{"program", "/", "Authorization: Bearer " + g.token, `/ [] []`},
		{"API key", "/", "X-Api-Key: " + g.token, `/ [] [][] []`},
		{"wrong API key", "/", "X-Api-Key: own", "rc forward has printed"},
		{"API key of the program", "/", "X-Api-Key: own|Authorization: Bearer " + g.token, `/ [] [][own] []`},
		{"token in the path", "/" + g.token + "/a%2Fb?c", "Authorization: own|Referer: /" + g.token, `/a%2Fb?c ["own"] [][] []`},
		{"token as the path", "/" + g.token, "", `/ [] []`},
		{"wrong token in the path", "/" + g.token + "x/", "", "rc forward has printed"},
		{"token in the path of another page", "/" + g.token + "/", "Origin: http://127.0.0.1:1", "rejects"},
		{"browser", "/", cookie + "|Authorization: token of-jupyter", `/ ["token of-jupyter"] []`},
		{"cookies", "/", cookie + `; a={"b": 1}; rc_token=secret|Cookie: rc_ui_OTHER=secret;_xsrf=2`, `/ [] ["a={\"b\": 1}; _xsrf=2"]`},
		{"form without a referrer", "/", cookie + "|Origin: null|Sec-Fetch-Site: same-origin", `/ [] []`},
		{"sandboxed page", "/", cookie + "|Origin: null|Sec-Fetch-Site: cross-site", "rejects"},
		{"code of the program", "/?code=oauth", cookie, `/?code=oauth [] []`},
		{"wrong code", "/?code=oauth", "", "already used"},
		{"code of the next browser", "/?code=" + first, cookie, "refresh"},
		{"used code", "/?code=" + first, cookie, "refresh"},
	} {
		r := httptest.NewRequest("GET", test.path, nil)
		r.Host = "127.0.0.1:8888"
		for header := range strings.SplitSeq(test.headers, "|") {
			if key, value, ok := strings.Cut(header, ": "); ok {
				r.Header.Add(key, value)
			}
		}
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		if !strings.Contains(w.Body.String(), test.want) || strings.Contains(w.Body.String(), g.token) {
			t.Errorf("%s: %s, want %s", test.name, w.Body, test.want)
		}
	}
}

func TestAProgramCannotSetTheCookiesOfRc(t *testing.T) {
	h := http.Header{"Set-Cookie": {"rc_token=x; Path=/", "a=rc_token", "rc_ui_ABC =x", "=rc_token=x"}}
	DropOwnCookies(h)
	if got, want := h["Set-Cookie"], []string{"a=rc_token"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
