package api

import (
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/net/overload"
)

// A request that is queued behind other reads must get regular 1xx responses. After 350 ms without
// any, the client would suspect a failure and contact the other controllers.
func TestAQueuedReadReportsProgress(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		n.occupy(bulk)
		times := []time.Time{time.Now()}
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(int, textproto.MIMEHeader) error {
			times = append(times, time.Now())
			return nil
		}})
		resp, err := n.try(ctx, "GET", "/v1/state", clientToken, "", "Connection", "Rc-Progress")
		if err != nil || resp.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("response %v, error %v", resp, err)
		}
		_ = resp.Body.Close()
		times = append(times, time.Now())
		for i := range times[1:] {
			if silent := times[i+1].Sub(times[i]); silent > 200*time.Millisecond {
				t.Errorf("no progress for %v", silent)
			}
		}
	})
}

func TestAnUrgentReadOvertakesTheFloodOfItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{Config: Config{Reads: newReads(1)}}
		slow := s.limitReads(route{pattern: "GET /v1/ps"}, inSlot(func(http.ResponseWriter, *http.Request, auth.Identity) error {
			time.Sleep(readQueueWait / 5)
			return nil
		}))
		read := func(priority string) error {
			r := httptest.NewRequestWithContext(t.Context(), "GET", "/v1/ps", nil)
			r.Header.Set(overload.Header, priority)
			return slow(httptest.NewRecorder(), r, auth.Identity{Scope: "ann"})
		}
		var flood sync.WaitGroup
		defer flood.Wait()
		for range 200 {
			flood.Go(func() { _ = read("") }) // most are rejected
		}
		synctest.Wait()
		if err := read(overload.HeaderUrgent); err != nil {
			t.Error(err)
		}
	})
}
