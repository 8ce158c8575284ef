package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheSecondAttemptBeginsASecondAfterTheLastByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const moving = DefaultRetryTimeout + 10*time.Second
		n, begun := newNetwork(), time.Now()
		n.serve(t, "a:1", "a", func(w http.ResponseWriter, r *http.Request) {
			for time.Since(begun) < moving {
				time.Sleep(readHedge / 2)
				_, _ = io.WriteString(w, " ")
				_ = http.NewResponseController(w).Flush()
			}
			<-r.Context().Done()
		})
		n.serve(t, "b:1", "b", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })
		c, _ := n.client(t, Options{})
		_, err := c.Whoami(t.Context())
		if took := time.Since(begun); err != nil || took != moving+readHedge {
			t.Errorf("response after %v (%v), want %v", took, err, moving+readHedge)
		}
	})
}

func TestTransfersThatAlwaysBreakAreNotRepeatedForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		for _, id := range []string{"a", "b"} {
			n.serve(t, id+":1", id, func(w http.ResponseWriter, _ *http.Request) {
				for range 80 {
					time.Sleep(readHedge / 2)
					_, _ = io.WriteString(w, " ")
					_ = http.NewResponseController(w).Flush()
				}
				panic(http.ErrAbortHandler)
			})
		}
		defer time.Sleep(time.Minute) // let the handlers finish
		c, _ := n.client(t, Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if _, err := c.Whoami(ctx); !errors.Is(err, ErrUnreachable) || ctx.Err() != nil {
			t.Errorf("got %v, want %v before the deadline", err, ErrUnreachable)
		}
	})
}
