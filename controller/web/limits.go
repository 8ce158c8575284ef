package web

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"rcd/controller/turns"
	"rcd/wire"
)

// The API limits the reads that a page makes, but decoding and rendering the responses takes more
// CPU time and memory than the reads themselves. The dashboard therefore has its own limiter, in
// which users take turns (see package turns).
const (
	// pageQueueWait limits how long a page waits for its turn. It is longer than for the API, because
	// browsers do not retry.
	pageQueueWait = 5 * time.Second
	// retrySeconds is the time after which a browser reloads a page that was rejected.
	retrySeconds = "5"

	// userPages is how many of one user's pages can wait for the API at once. The limiter enforces
	// this by charging each page pageBytes of memory.
	userPages = 4
	pageBytes = turns.MaxUserBytes / userPages
	// partBytes is the memory charged for a picture or a panel. It is small enough to allow the six
	// parallel requests that a browser makes.
	partBytes = turns.MaxUserBytes / 8
)

// userOf returns the user name under which the limiter counts a visit. Tokens without a name count
// as one user for each role.
func userOf(who *wire.Whoami) string { return cmp.Or(who.Name, "role="+who.Role) }

// admit waits for the visit's turn in the limiter. It then releases the slot, because the visit
// waits for the API next, but leaves kept bytes of memory charged to the user.
func (v *visit) admit(kept int64) error {
	if err := v.turn.Wait(v.ctx); err != nil {
		return err
	}
	v.turn.Release(kept)
	return nil
}

// Close releases the turn and the client of a visit.
func (v *visit) Close() {
	v.turn.Release(0)
	v.Client.Close()
}

// slotWriter is the ResponseWriter of a visit that holds a limiter slot while it renders. It lets
// compressed release the slot before writing to the browser.
type slotWriter struct {
	http.ResponseWriter
	turn *turns.Request
}

// Unwrap gives an http.ResponseController access to deadlines.
func (w slotWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// renderInSlot waits for a limiter slot, and returns the writer for the response. The function
// compressed releases the slot. The wait uses the request's context instead of v.ctx, whose timeout
// the page's API reads may have used up.
func (v *visit) renderInSlot(w http.ResponseWriter) (http.ResponseWriter, error) {
	return slotWriter{w, v.turn}, v.turn.Wait(v.r.Context())
}

// inSlots performs each write in a slot. The writer must not block.
type inSlots struct {
	ctx  context.Context
	turn *turns.Request
	w    io.Writer
}

func (s inSlots) Write(p []byte) (int, error) {
	if err := s.turn.Wait(s.ctx); err != nil {
		return 0, err
	}
	defer s.turn.Release(0)
	return s.w.Write(p)
}
