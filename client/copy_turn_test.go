package client

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"rcd/filecopy"
)

func TestACopyWaitsForItsTurn(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var full atomic.Bool
		full.Store(true)
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) {
			if full.Load() {
				answerError(w, http.StatusTooManyRequests, "too_many_copies")
			} else {
				answerError(w, http.StatusConflict, "no_host")
			}
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		notes := 0
		o := CopyOptions{DeviceID: "box:gpu0", Options: filecopy.Options{Note: func(string) { notes++ }}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, _, err := c.Copy(ctx, o); !errors.Is(err, context.DeadlineExceeded) || notes != 1 {
			t.Fatalf("%v, after %d notes", err, notes)
		}
		time.AfterFunc(time.Minute, func() { full.Store(false) })
		_, _, err := c.Copy(t.Context(), o)
		if refused, ok := errors.AsType[*APIError](err); !ok || refused.Code != "no_host" {
			t.Fatalf("%v, want the response after the wait", err)
		}
	})
}
