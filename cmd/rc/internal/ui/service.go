package ui

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
)

// dashboardCookie contains the token of a browser that has signed in at a controller. The browser sends it to
// every port if that controller is on this machine.
const dashboardCookie = "rc_token"

// NewServiceGate returns a gate for a program that must not learn the secrets of rc. next receives requests
// without the token of the gate and without the cookies of rc. Other credentials pass.
//
// It also accepts its token as an API key, and as the first segment of the path: the command ollama can set no
// header, and its address cannot have a password.
func NewServiceGate(next http.Handler, signedIn func(code string)) *Gate {
	g := NewGate(nil, signedIn)
	g.command, g.service = "rc forward", true
	g.next = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		if g.inPath(r) {
			r.URL.Path = cmp.Or(strings.TrimPrefix(r.URL.Path, "/"+g.token), "/")
			r.URL.RawPath = strings.TrimPrefix(r.URL.RawPath, "/"+g.token)
		}
		for name, values := range r.Header { // Referer can have it, too
			keep(r.Header, name, slices.DeleteFunc(values, func(value string) bool { return strings.Contains(value, g.token) }))
		}
		// Request.Cookies would drop values that browsers send, such as JSON.
		var others []string
		for _, line := range r.Header["Cookie"] {
			for pair := range strings.SplitSeq(line, ";") {
				if pair = strings.TrimSpace(pair); pair != "" && !isOwnCookie(pair) {
					others = append(others, pair)
				}
			}
		}
		r.Header.Del("Cookie")
		if len(others) > 0 {
			r.Header.Set("Cookie", strings.Join(others, "; "))
		}
		next.ServeHTTP(w, r)
	})
	return g
}

// inPath reports whether the path of a request begins with the token.
func (g *Gate) inPath(r *http.Request) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
	return equal(first, g.token)
}

// DropOwnCookies removes from the header of a response what would replace a cookie of rc.
func DropOwnCookies(h http.Header) {
	keep(h, "Set-Cookie", slices.DeleteFunc(h["Set-Cookie"], isOwnCookie))
}

// isOwnCookie reports whether a text that begins with NAME=VALUE is a cookie of rc.
func isOwnCookie(text string) bool {
	// Browsers send a cookie without a name as its value.
	name, _, _ := strings.Cut(strings.TrimLeft(text, "= \t"), "=")
	name = strings.TrimSpace(name)
	return name == dashboardCookie || strings.HasPrefix(name, cookiePrefix)
}

// keep replaces the values of a header.
func keep(h http.Header, name string, values []string) {
	if len(values) == 0 {
		delete(h, name)
		return
	}
	h[name] = values
}
