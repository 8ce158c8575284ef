package gateway

import (
	"cmp"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"

	"rcd/wire"
)

const (
	// programHost is the host name in the Host header that a service's program receives. Ollama and
	// Jupyter refuse other names on loopback.
	programHost = "localhost"
	// dashboardCookie is the prefix of the cookie in which the dashboard stores its token.
	dashboardCookie = "rc_token="
)

// originHeaders are the response headers that would affect the controller's whole origin rather
// than just one service.
var originHeaders = []string{
	"Set-Cookie", "Set-Cookie2", "Clear-Site-Data", "Service-Worker-Allowed", "Strict-Transport-Security", "Alt-Svc", "Nel", "Report-To",
}

// rewriteRequest strips rc's credentials from the request and adds a header that identifies the
// caller. The proxy has already removed the hop-by-hop headers, so a client cannot use Connection
// to strip the headers added here.
func (x *exchange) rewriteRequest(p *httputil.ProxyRequest) {
	out := p.Out
	out.URL = &url.URL{Path: x.path, RawPath: x.Path, RawQuery: p.In.URL.RawQuery, ForceQuery: p.In.URL.ForceQuery}
	out.Host, out.Trailer = x.host(), nil
	out.Header.Del("Expect") // this controller handles Expect: 100-continue itself
	for name, values := range out.Header {
		if isOwn(name) || slices.ContainsFunc(values, x.isToken) { // some clients send their key twice
			delete(out.Header, name)
		}
	}
	// Allow only WebSocket upgrades. After an h2c upgrade, the client could send further requests
	// with unfiltered headers.
	if !strings.EqualFold(out.Header.Get("Upgrade"), "websocket") {
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}
	out.Header.Set(wire.CallerHeader, cmp.Or(x.Caller.Name, x.Caller.Scope))
	// Close the connection after an unexpected body. A program that ignores the body would parse it
	// as the next request, which would let the client forge the caller header.
	expectsBody := out.Method == http.MethodPost || out.Method == http.MethodPut || out.Method == http.MethodPatch
	out.Close = out.ContentLength != 0 && !expectsBody
	if x.Forwarded {
		out.Host = cmp.Or(p.In.Header.Get(wire.ForwardHostHeader), out.Host)
		removeDashboardCookie(out.Header)
		return
	}
	out.Header.Del("Authorization")
	out.Header.Del("Cookie") // services cannot set cookies, so these belong to the controller's host
	x.keyed = slices.ContainsFunc(p.In.Header[wire.APIKeyHeader], x.isToken)
	if isSameOrigin(p.In) { // Tornado and others compare Origin with Host
		out.Header.Set("Origin", "http://"+out.Host)
	}
	p.SetXForwarded()
	if p.In.Header.Get("X-Forwarded-Proto") == "https" { // a reverse proxy terminated TLS
		out.Header.Set("X-Forwarded-Proto", "https")
	}
	out.Header.Set("X-Forwarded-Prefix", wire.ServicePrefix+x.Service.Name)
}

// host returns the Host header to send to the program. It always includes a port, because the MCP
// SDK for Python requires one. Port 80 stands in until the program is ready and its port is known.
func (x *exchange) host() string {
	_, port, _ := net.SplitHostPort(x.Service.Listener)
	return programHost + ":" + cmp.Or(port, "80")
}

// isSameOrigin reports whether a request's Origin matches the address that the client sent it to.
// It ignores the scheme, because some WebSocket clients always send http. It also accepts a Host
// without a port, because a proxy may have removed it.
func isSameOrigin(r *http.Request) bool {
	text := r.Header.Get("Origin")
	if text == "" {
		return false
	}
	origin, err := url.Parse(text)
	if err != nil || origin.Host == "" {
		return false
	}
	host := cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host)
	return strings.EqualFold(host, origin.Host) || strings.EqualFold(host, origin.Hostname())
}

func (x *exchange) isToken(value string) bool { return strings.TrimPrefix(value, "Bearer ") == x.Token }

// isOwn reports whether a header name is reserved for rc. It accepts separators other than "-",
// because CGI and WSGI treat "_" and "-" alike.
func isOwn(name string) bool {
	return len(name) >= 3 && strings.EqualFold(name[:2], "rc") && (name[2] == '-' || name[2] == '_' || name[2] == '.')
}

func removeDashboardCookie(h http.Header) {
	all := strings.Join(h.Values("Cookie"), "; ")
	if !strings.Contains(all, dashboardCookie) {
		return
	}
	var remaining []string
	for cookie := range strings.SplitSeq(all, ";") {
		if cookie = strings.TrimSpace(cookie); !strings.HasPrefix(cookie, dashboardCookie) {
			remaining = append(remaining, cookie)
		}
	}
	if h.Del("Cookie"); len(remaining) > 0 {
		h.Set("Cookie", strings.Join(remaining, "; "))
	}
}

// rewriteResponse filters the response headers so that a program cannot impersonate the controller,
// whose origin it shares.
func (x *exchange) rewriteResponse(response *http.Response) error {
	h := response.Header
	for name := range h {
		if isOwn(name) || strings.HasPrefix(name, "X-Accel-") { // nginx would follow a redirect with the caller's token
			delete(h, name)
		}
	}
	h.Set("X-Accel-Buffering", "no") // nginx would delay streams
	if _, typed := h["Content-Type"]; !typed && response.StatusCode != http.StatusSwitchingProtocols {
		x.client.Header()["Content-Type"] = nil // net/http would guess one
	}
	if x.Forwarded {
		h.Add("Vary", wire.ForwardTokenHeader) // a caching proxy must not serve this response to a browser
		return nil
	}
	for _, name := range originHeaders {
		delete(h, name)
	}
	h.Add("Content-Security-Policy", "sandbox")
	h.Set("X-Content-Type-Options", "nosniff")
	if location := h.Get("Location"); location != "" {
		prefix := wire.ServicePrefix + x.Service.Name
		location = belowPrefix(location, response.Request, prefix)
		if x.keyed && !strings.HasPrefix(location, prefix) {
			location = "" // on a redirect to another host, clients drop Authorization but not API keys
		}
		h.Set("Location", location)
	}
	if x.keyed {
		h.Add("Vary", wire.APIKeyHeader) // caches treat only Authorization as a credential
	}
	return nil
}

var escapedDots = strings.NewReplacer("%2e", ".", "%2E", ".")

// belowPrefix rewrites a redirect to the program or the controller as a path under prefix. Clients
// send their token when they follow a redirect, so it must not lead to the API or to another
// service. Redirects to other hosts are returned unchanged, and invalid ones as "".
func belowPrefix(location string, sent *http.Request, prefix string) string {
	u, err := url.Parse(location)
	if err != nil {
		return ""
	}
	if u.Opaque != "" && strings.HasPrefix(u.Scheme, "http") {
		return ""
	}
	controller := url.URL{Host: strings.ToLower(sent.Header.Get("X-Forwarded-Host"))}
	own := []string{"", programHost, "127.0.0.1", controller.Hostname()}
	if u.Opaque != "" || !slices.Contains(own, strings.ToLower(u.Hostname())) {
		return location
	}
	if u.Host != "" && u.Path == "" {
		u.Path = "/"
	}
	u.Scheme, u.Host, u.User, u.RawPath = "", "", nil, escapedDots.Replace(u.RawPath)
	u = sent.URL.ResolveReference(u)
	if path := u.EscapedPath(); path == prefix || strings.HasPrefix(path, prefix+"/") { // the program has used X-Forwarded-Prefix
		return u.String()
	}
	return prefix + u.String()
}
