package api

import (
	"io"
	"net/http"
	"time"

	"rcd/internal/net/progress"
)

const (
	// bodyPiece is how many bytes of a request body must arrive to extend the read deadline. It is
	// the size of one TLS record. If every byte extended the deadline, a slow client could occupy
	// part of the limit on concurrent requests for months.
	bodyPiece = 16 << 10
	// answerPiece is how many bytes of a response the client must accept to extend the write
	// deadline. TLS writes this much in one system call.
	answerPiece = 256 << 10
)

// arrivingBody wraps the body of an authenticated request so that reading fails unless another
// bodyPiece bytes arrive within each idle period. While the body is read, it sends the client
// interim responses that show progress. The handler must call stop before it uses w; see
// progress.Signal.
func arrivingBody(w http.ResponseWriter, r *http.Request, idle time.Duration) (body io.Reader, stop func()) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(idle)) // not supported by recorders in tests
	ctx, stop := progress.Signal(w, r)
	received := 0
	return progress.Reader(r.Body, func(n int) {
		progress.Report(ctx)
		if received += n; received >= bodyPiece {
			received %= bodyPiece
			_ = control.SetReadDeadline(time.Now().Add(idle))
		}
	}), stop
}
