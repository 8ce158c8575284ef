package client

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/files/bundle"
	"rcd/model"
)

func TestTheParallelRequestsOfADownloadKeepTheirConnections(t *testing.T) {
	const atOnce = 8 // the read-ahead of a download
	bubble(t, func(t *testing.T, n *network) {
		object := []byte("weights")
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(60 * time.Millisecond)
			_, _ = w.Write(object)
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		for range 5 {
			var requests sync.WaitGroup
			for range atOnce {
				requests.Go(func() {
					if _, err := c.ResultsObject(t.Context(), "j-1", model.LayerPart{Bundle: "b"}, bundle.SumOf(object).String()); err != nil {
						t.Error(err)
					}
				})
			}
			requests.Wait()
			synctest.Wait()
		}
		if got := n.dialled("a:1"); got != atOnce {
			t.Errorf("%d connections, want %d", got, atOnce)
		}
	})
}

func TestAnUploadUsesFourConnections(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", (&bundleLeader{delay: time.Second}).ServeHTTP)
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}, Submitter: "ann & co"})
		_, err := c.StoreBundle(t.Context(), bundleOf(40), BundleOptions{})
		if got := n.dialled("a:1"); got != 4 || err != nil {
			t.Errorf("%d connections, %v; want 4", got, err)
		}
	})
}
