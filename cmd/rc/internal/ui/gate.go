package ui

import (
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"rcd/wire"
)

// Gate passes on the requests of one browser session and of programs with a token. All others are
// refused, because any account and any web page can connect to 127.0.0.1.
type Gate struct {
	next     http.Handler
	command  string            // that has opened the port, for messages
	token    string            // for programs
	service  bool              // see NewServiceGate
	cookie   http.Cookie       // of browsers that have signed in
	signedIn func(code string) // called with the next code

	mu   sync.Mutex // guards the next fields
	code string     // for the next browser
	used []string   // earlier codes
}

// cookiePrefix begins the name of the cookie of every gate.
const cookiePrefix = "rc_ui_"

// NewGate returns a gate with new secrets.
func NewGate(next http.Handler, signedIn func(code string)) *Gate {
	return &Gate{next: next, command: "rc ui", token: rand.Text(), code: rand.Text(), signedIn: signedIn, cookie: http.Cookie{
		Name:  cookiePrefix + rand.Text()[:8], // browsers send the cookies of all ports of a host
		Value: rand.Text(), Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}}
}

// Access returns the code for the next browser, and the token for programs.
func (g *Gate) Access() (code, token string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.code, g.token
}

func (g *Gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code := r.URL.Query().Get("code")
	isSignInLink := r.Method == http.MethodGet && r.URL.Path == "/" && code != ""
	switch {
	case !isLoopback(r.Host):
		forbid(w, r, http.StatusForbidden, wire.CodeForbidden, g.command+" accepts only 127.0.0.1, localhost and [::1]; use one of them in the address")
	case isSignInLink && (g.issued(code) || !g.knows(r)):
		g.signIn(w, r, code)
	case !sameOrigin(r):
		forbid(w, r, http.StatusForbidden, wire.CodeForbidden, g.command+" rejects requests from other web pages")
	case !g.knows(r):
		forbid(w, r, http.StatusUnauthorized, wire.CodeUnauthorized, "open the address that "+g.command+" has printed, or use the printed token")
	default:
		g.next.ServeHTTP(w, r)
	}
}

// issued reports whether a code is or was one of this gate. Programs have parameters with this name, too.
func (g *Gate) issued(code string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return equal(code, g.code) || slices.Contains(g.used, code)
}

// signIn starts the session of a browser if the code is valid, and replaces the code.
func (g *Gate) signIn(w http.ResponseWriter, r *http.Request, code string) {
	g.mu.Lock()
	valid := equal(code, g.code)
	if valid {
		g.used = append(g.used, g.code)
		g.code = rand.Text()
		defer g.signedIn(g.code)
	}
	g.mu.Unlock()
	if !valid && !g.knows(r) {
		explain(w, http.StatusForbidden, "this address was already used, or is from an earlier run; each address works once, so open the last one that "+g.command+" has printed in its terminal")
		return
	}
	http.SetCookie(w, &g.cookie)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	// After a redirect, browsers would not send the cookie if the address was opened from a page of
	// another site, such as a terminal in a browser.
	_, _ = io.WriteString(w, `<!doctype html><title>rc</title><meta http-equiv="refresh" content="0;url=/"><a href="/">Continue</a>`)
}

// knows reports whether a request has the token or the cookie.
func (g *Gate) knows(r *http.Request) bool {
	if g.service && (g.inPath(r) || equal(r.Header.Get(wire.APIKeyHeader), g.token)) {
		return true
	}
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	cookie, err := r.Cookie(g.cookie.Name)
	validCookie := err == nil && equal(cookie.Value, g.cookie.Value)
	return equal(token, g.token) || validCookie
}

// equal compares secrets in constant time.
func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// isLoopback reports whether a request was sent to a name of this machine. Other names can belong to
// a web page whose DNS server returns 127.0.0.1. ssh -L may change the port.
func isLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return slices.Contains([]string{"127.0.0.1", "localhost", "::1", "[::1]"}, strings.ToLower(host))
}

// sameOrigin reports whether a request is not from a page of another origin. A page on another port
// of this machine is one, too, although it is the same site for cookies.
func sameOrigin(r *http.Request) bool {
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	if origin == "null" { // also a form of a page with Referrer-Policy: no-referrer
		return site == "same-origin"
	}
	return (origin == "" || origin == "http://"+r.Host) && slices.Contains([]string{"", "none", "same-origin"}, site)
}

// explain sends a message to a browser, as a page that needs no other request.
func explain(w http.ResponseWriter, status int, message string) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	if !strings.HasPrefix(message, "rc ") {
		message = strings.ToUpper(message[:1]) + message[1:]
	}
	_, _ = fmt.Fprintf(w, `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">
<title>Not signed in · rc</title><main style="font: 16px/1.5 system-ui, sans-serif; max-width: 36em; margin: 3em auto; padding: 0 1em">
<h1>Not signed in</h1><p role="alert">%s.</p></main></html>`, html.EscapeString(message))
}

// forbid sends an error as a page if the request asks for one, and otherwise in the format of the API.
func forbid(w http.ResponseWriter, r *http.Request, status int, code, message string) {
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		explain(w, status, message)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(wire.Error{Code: code, Message: message}.ServiceBody(r.UserAgent()))
}
