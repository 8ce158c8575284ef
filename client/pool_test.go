package client

import (
	"context"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"rcd/relay"
)

func answerSlowly(w http.ResponseWriter, _ *http.Request) {
	time.Sleep(time.Millisecond)
	_, _ = io.WriteString(w, "{}")
}

func TestWithSharesConnectionsButNotOptions(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		submitters := make(chan string, 1)
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			submitters <- r.URL.Query().Get("submitter")
			answerSlowly(w, r)
		})
		c, _ := n.client(t, Options{Submitter: "ann", RetryTimeout: time.Hour})
		for _, name := range []string{"bob", "", "cat"} {
			other := c.With(Options{Submitter: name})
			if _, err := other.StoredResults(t.Context(), "j-1"); err != nil {
				t.Fatal(err)
			}
			if got := <-submitters; got != name || other.retryTimeout != DefaultRetryTimeout {
				t.Errorf("submitter %q and timeout %s, want %q and the default", got, other.retryTimeout, name)
			}
			other.Close()
		}
		if got := n.dialled("a:1"); got != 1 || c.submitter != "ann" {
			t.Errorf("%d connections and submitter %q, want 1 and ann", got, c.submitter)
		}
	})
}

func TestKeepPreparedOutlastsTheIdleTimeout(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", answerSlowly)
		c, _ := n.client(t, Options{})
		for _, job := range []time.Duration{time.Minute + time.Second, time.Hour + time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), job)
			c.KeepPrepared(ctx, 2)
			cancel()
			var requests sync.WaitGroup
			for range 2 {
				requests.Go(func() { _, _ = c.Settings(t.Context()) })
			}
			requests.Wait()
			if got := n.dialled("a:1"); got != 2 {
				t.Errorf("%d connections after a job of %s, want 2", got, job)
			}
		}
	})
}

func TestALostStreamDiscardsIdleConnections(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", answerSlowly)
		c, _ := n.client(t, Options{})
		c.Prepare(t.Context(), 2)
		r := &reconnector{client: c.With(Options{}), at: c.preferred()}
		r.lost(relay.ErrPeerSilent, time.Now())
		if _, err := c.Settings(t.Context()); err != nil || n.dialled("a:1") != 3 {
			t.Errorf("%d connections and error %v, want a third connection", n.dialled("a:1"), err)
		}
	})
}
