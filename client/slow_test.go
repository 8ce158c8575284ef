package client

import (
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheSecondAttemptBeginsASecondAfterTheLastByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const moving = 20 * time.Second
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
