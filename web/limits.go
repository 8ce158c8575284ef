package web

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"rcd/internal/turns"
	"rcd/wire"
)

// The API limits the reads of a page, but decoding and rendering them takes more CPU time and memory
// than the reads themselves. So users also take turns for pages.
const (
	// pageQueueWait limits how long a page waits for its turn. It is longer than for the API, because
	// browsers do not retry.
	pageQueueWait = 5 * time.Second
	// retrySeconds is the time after which a browser reloads a page that was rejected.
	retrySeconds = "5"

	// userPages limits the pages of one user that are waiting for the API, each of which counts as
	// pageBytes of memory.
	userPages = 4
	pageBytes = turns.MaxUserBytes / userPages
	// partBytes is the estimate for a picture or a panel. It allows the six parallel requests of a browser.
	partBytes = turns.MaxUserBytes / 8
)

// userOf returns the user whose turn a visit takes. Tokens without a name share one for each role.
func userOf(who *wire.Whoami) string { return cmp.Or(who.Name, "role="+who.Role) }

// admit waits for the turn of a visit that will wait for the API next, and keep some bytes of memory.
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

// slotWriter is the response of a visit that renders it in a slot.
type slotWriter struct {
	http.ResponseWriter
	turn *turns.Request
}

// Unwrap gives an http.ResponseController access to deadlines.
func (w slotWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// renderInSlot waits for a slot, and returns the writer for the response. compressed releases the slot.
// It waits as long as the browser does, because the time for the page's reads may be used up.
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
