package httpstream

import (
	"io"
	"net/http"
)

// KeepBody returns a copy of a server's request for an httputil.ReverseProxy, which then cannot close
// the body. Closing it waits for the client to send more, so a response that comes before the end of
// an upload would not end. The server closes the body after the handler.
func KeepBody(r *http.Request) *http.Request {
	kept := *r
	kept.Body = io.NopCloser(r.Body)
	return &kept
}
