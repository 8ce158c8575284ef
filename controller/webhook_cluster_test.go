package controller_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/controller"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

// receiver accepts webhooks, unless it is down.
type receiver struct {
	*httptest.Server
	down atomic.Bool

	mu  sync.Mutex // guards got and refused
	got []wire.Webhook
	// refused counts the webhooks that arrived while it was down.
	refused int
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		var body wire.Webhook
		if err := json.NewDecoder(req.Body).Decode(&body); err != nil {
			return // aborted
		}
		if r.down.Load() {
			r.refused++
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		r.got = append(r.got, body)
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) reasons() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	for _, w := range r.got {
		all = append(all, w.Event+" "+w.Reason)
	}
	return all
}

// TestWebhooksHaveNoGapAcrossDeadLeaders reports faults of a device while each leader is stopped in
// turn and the receiver is down half of the time. Every fault is sent, the first time in order, and
// only the last ones before a change of leader are repeated.
func TestWebhooksHaveNoGapAcrossDeadLeaders(t *testing.T) {
	r := newReceiver(t)
	c := startWith(t, rig.Config{
		Controllers: 3,
		Change: func(_ string, config *controller.Config, deps *controller.Deps) {
			config.WebhookURL = r.URL
			deps.WebhookPause = 10 * time.Millisecond
		},
	})
	const faults = 24
	for i := range faults {
		r.down.Store(i%8 >= 4)
		detail := fmt.Sprintf("XID %02d", i)
		polling.NoError(c.t, "the fault in the table", func() error {
			c.host.Fault(model.Fault{Device: "gpu0", Detail: detail})
			return c.deviceHas("box:gpu0", detail)
		})
		if leader := rig.Leader(c.nodes); i%6 == 5 && leader != nil {
			if err := leader.Stop(); err != nil {
				t.Fatal(err)
			}
			polling.NoError(c.t, "another leader", func() error {
				if rig.Leader(c.nodes) == nil {
					return errors.New("none")
				}
				return nil
			})
			if err := leader.Start(); err != nil {
				t.Fatal(err)
			}
		}
	}
	r.down.Store(false)
	last := fmt.Sprintf("device_unhealthy XID %02d", faults-1)
	polling.NoError(c.t, "the last webhook", func() error {
		if got := r.reasons(); len(got) == 0 || got[len(got)-1] != last {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	got := r.reasons()
	next := 0
	for _, text := range got {
		if next < faults && text == fmt.Sprintf("device_unhealthy XID %02d", next) {
			next++
		} else if strings.HasPrefix(text, "webhook_gap") {
			t.Errorf("got a gap: %q", text)
		}
	}
	if next != faults {
		t.Errorf("got %q, in order up to %d of %d", got, next, faults)
	}
	if r.refused == 0 {
		t.Error("no webhook arrived while the receiver was down")
	}
	t.Logf("%d webhooks for %d faults", len(got), faults)
}

// deviceHas returns an error unless the detail of the device contains text.
func (c *cluster) deviceHas(id, text string) error {
	devices, err := c.rc.Devices(context.Background())
	if err != nil {
		return err
	}
	for _, d := range devices {
		if d.Device.ID == id && strings.Contains(d.QuarantineReason, text) {
			return nil
		}
	}
	return fmt.Errorf("%s does not contain %q", id, text)
}
