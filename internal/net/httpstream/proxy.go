package httpstream

import (
	"io"
	"net/http"
)

// KeepBody returns a shallow copy of an incoming request whose body ignores Close, for use with
// httputil.ReverseProxy. The proxy closes the body before it returns, and Close blocks until the
// client sends more data, which would stall an early response to an idle upload. The server still
// closes the original body after the handler returns.
func KeepBody(r *http.Request) *http.Request {
	kept := *r
	kept.Body = io.NopCloser(r.Body)
	return &kept
}
