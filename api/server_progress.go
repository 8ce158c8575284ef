package api

import (
	"io"
	"net/http"
	"time"

	"rcd/internal/progress"
)

const (
	// bodyPiece is how many bytes of a body renew its deadline: one TLS record. If each byte did, a
	// client could keep its slot for months.
	bodyPiece = 16 << 10
	// answerPiece is the same for a response. TLS writes that much with one system call.
	answerPiece = 256 << 10
)

// arrivingBody returns the body of an authenticated request, of which each piece must arrive within idle.
// The client learns of the progress. For stop see progress.Signal.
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
