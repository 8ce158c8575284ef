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
	// programHost is the name in the Host that a program receives. Ollama and Jupyter refuse other names on loopback.
	programHost = "localhost"
	// dashboardCookie begins the cookie in which the dashboard keeps a token.
	dashboardCookie = "rc_token="
)

// originHeaders are the headers of a response that would affect the whole origin of the controller.
var originHeaders = []string{
	"Set-Cookie", "Set-Cookie2", "Clear-Site-Data", "Service-Worker-Allowed", "Strict-Transport-Security", "Alt-Svc", "Nel", "Report-To",
}

// rewriteRequest removes the credentials of rc, and names the caller. The proxy has already removed the
// hop-by-hop headers, so a client cannot have one of the new ones removed.
func (x *exchange) rewriteRequest(p *httputil.ProxyRequest) {
	out := p.Out
	out.URL = &url.URL{Path: x.path, RawPath: x.Path, RawQuery: p.In.URL.RawQuery, ForceQuery: p.In.URL.ForceQuery}
	out.Host, out.Trailer = x.host(), nil
	out.Header.Del("Expect") // this controller responds to it
	for name, values := range out.Header {
		if isOwn(name) || slices.ContainsFunc(values, x.isToken) { // some clients send their key twice
			delete(out.Header, name)
		}
	}
	if !strings.EqualFold(out.Header.Get("Upgrade"), "websocket") { // with h2c, the sender would write all later headers
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}
	out.Header.Set(wire.CallerHeader, cmp.Or(x.Caller.Name, x.Caller.Scope))
	// A program that ignores a body would take it for the next request, with a caller of the sender's choice.
	expectsBody := out.Method == http.MethodPost || out.Method == http.MethodPut || out.Method == http.MethodPatch
	out.Close = out.ContentLength != 0 && !expectsBody
	if x.Forwarded {
		out.Host = cmp.Or(p.In.Header.Get(wire.ForwardHostHeader), out.Host)
		removeDashboardCookie(out.Header)
		return
	}
	out.Header.Del("Authorization")
	out.Header.Del("Cookie") // a response sets none, so all are those of the controller's host
	x.keyed = slices.ContainsFunc(p.In.Header[wire.APIKeyHeader], x.isToken)
	if isSameOrigin(p.In) { // Tornado and others compare it with Host
		out.Header.Set("Origin", "http://"+out.Host)
	}
	p.SetXForwarded()
	if p.In.Header.Get("X-Forwarded-Proto") == "https" { // a proxy before the controller has provided TLS
		out.Header.Set("X-Forwarded-Proto", "https")
	}
	out.Header.Set("X-Forwarded-Prefix", wire.ServicePrefix+x.Service.Name)
}

// host returns the Host for the program. The MCP SDK for Python requires a port in it. That of the program is
// unknown until it is ready.
func (x *exchange) host() string {
	_, port, _ := net.SplitHostPort(x.Service.Listener)
	return programHost + ":" + cmp.Or(port, "80")
}

// isSameOrigin reports whether the Origin of a request is the address to which the client has sent it. It ignores
// the scheme, because some WebSocket clients always write http. A proxy may have removed the port from Host.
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

// isOwn reports whether only rc may set a header. For CGI and WSGI, "_" is the same as "-".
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

// rewriteResponse keeps a program from acting as the controller, whose origin it shares.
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
		h.Add("Vary", wire.ForwardTokenHeader) // a cache before the controller must not serve it to a browser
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
			location = "" // clients omit only Authorization when they follow it to another host
		}
		h.Set("Location", location)
	}
	if x.keyed {
		h.Add("Vary", wire.APIKeyHeader) // caches treat only Authorization as a credential
	}
	return nil
}

var escapedDots = strings.NewReplacer("%2e", ".", "%2E", ".")

// belowPrefix returns a location of the program or of the controller as a path below prefix, and "" if it is
// invalid. A client follows it with its token, so it must not lead to the API or to another service.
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
