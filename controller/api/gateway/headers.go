package gateway

import (
	"cmp"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"

	"rcd/internal/text/slashpath"
	"rcd/wire"
)

const (
	// programHost is the host name in the Host header that a service's HTTP server receives. Ollama
	// and Jupyter reject other names when they listen on a loopback address.
	programHost = "localhost"
	// dashboardCookie is the prefix of the cookie in which the dashboard stores its token.
	dashboardCookie = "rc_token="
)

// originHeaders are the response headers that a service may not set. All services share the
// controller's web origin, so in a browser these headers would affect the other services and the
// controller too.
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
		if isOwn(name) || slices.ContainsFunc(values, x.isToken) { // the token may be in several headers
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
	// If the method normally has no body but this request has one, do not reuse the connection to
	// the service. A server that ignores the body would parse it as the next request, which would
	// let the client forge wire.CallerHeader.
	expectsBody := out.Method == http.MethodPost || out.Method == http.MethodPut || out.Method == http.MethodPatch
	out.Close = out.ContentLength != 0 && !expectsBody
	if x.Forwarded {
		out.Host = cmp.Or(p.In.Header.Get(wire.ForwardHostHeader), out.Host)
		removeDashboardCookie(out.Header)
		return
	}
	out.Header.Del("Authorization")
	out.Header.Del("Cookie") // services cannot set cookies, so none of these is the service's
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

// host returns the Host header to send to the service's HTTP server. It always includes a port,
// because the MCP SDK for Python requires one. The port is 80 until the server is ready and its
// real port is known.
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
	h.Del("Cookie")
	if len(remaining) > 0 {
		h.Set("Cookie", strings.Join(remaining, "; "))
	}
}

// rewriteResponse filters the headers of a service's response. Browsers see the service and the
// controller as the same origin, so the service could otherwise impersonate the controller.
func (x *exchange) rewriteResponse(response *http.Response) error {
	h := response.Header
	for name := range h {
		// Also drop X-Accel-* headers: an nginx in front of the controller would follow
		// X-Accel-Redirect with the caller's token.
		if isOwn(name) || strings.HasPrefix(name, "X-Accel-") {
			delete(h, name)
		}
	}
	h.Set("X-Accel-Buffering", "no") // otherwise an nginx in front would buffer streamed responses
	if _, typed := h["Content-Type"]; !typed && response.StatusCode != http.StatusSwitchingProtocols {
		x.client.Header()["Content-Type"] = nil // nil stops net/http from guessing a Content-Type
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
			// On a redirect to another host, clients drop the Authorization header, but would still
			// send an API key header.
			location = ""
		}
		h.Set("Location", location)
	}
	if x.keyed {
		h.Add("Vary", wire.APIKeyHeader) // caches treat only Authorization as a credential
	}
	return nil
}

var escapedDots = strings.NewReplacer("%2e", ".", "%2E", ".")

// belowPrefix rewrites the Location of a service's redirect. If the location points at the
// service's own server or at the controller, the result is a path under prefix, the service's URL
// prefix. Clients send their token when they follow a redirect, so the redirect must not lead to
// the API or to another service. A location on another host is returned unchanged, and an invalid
// one as "".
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
	// Do not add the prefix if the service has already taken it from X-Forwarded-Prefix.
	if slashpath.Within(u.EscapedPath(), prefix) {
		return u.String()
	}
	return prefix + u.String()
}
