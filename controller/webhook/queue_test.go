package webhook

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
	"rcd/wire"
)

func neverDropped(t *testing.T) func(*model.Webhook, error) {
	return func(row *model.Webhook, why error) { t.Errorf("webhook %d was dropped: %v", row.Number, why) }
}

// picky is a receiver that rejects some reasons with a status.
type picky struct {
	begun  time.Time
	status func(reason string) int
	tries  map[string]int
	took   map[string]time.Duration // when each was accepted
	order  []string
}

func (p *picky) RoundTrip(r *http.Request) (*http.Response, error) {
	var body wire.Webhook
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return nil, err
	}
	p.tries[body.Reason]++
	status := p.status(body.Reason)
	if status == http.StatusOK {
		p.took[body.Reason] = time.Since(p.begun)
		p.order = append(p.order, body.Reason)
	}
	return &http.Response{StatusCode: status, Status: fmt.Sprint(status), Body: http.NoBody, Request: r}, nil
}

// deliver sends the faults with these reasons to a receiver for a time.
func deliver(t *testing.T, status func(p *picky, reason string) int, period time.Duration, reasons ...string) (p *picky, dropped []string, deleted uint64) {
	t.Helper()
	table := newWebhookTable(t)
	for _, reason := range reasons {
		table.apply(0, fault("gpu0", reason))
	}
	w := New(quiet, 0)
	w.Configure(Receiver{URL: "http://alerts.example"})
	p = &picky{begun: time.Now(), tries: map[string]int{}, took: map[string]time.Duration{}}
	p.status = func(reason string) int { return status(p, reason) }
	w.client.Transport = p
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.send(ctx, table.machine.View, func(through uint64) error { deleted = through; return nil },
			func(time.Duration, error) {}, func(row *model.Webhook, _ error) { dropped = append(dropped, row.Reason) })
	}()
	time.Sleep(period)
	cancel()
	<-done
	return p, dropped, deleted
}

func TestARejectedWebhookIsDroppedAndDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, dropped, deleted := deliver(t, func(_ *picky, reason string) int {
			if strings.HasPrefix(reason, "bad") {
				return http.StatusBadRequest
			}
			return http.StatusOK
		}, time.Minute, "bad 1", "a", "b", "bad 2", "c")
		if !slices.Equal(p.order, []string{"a", "b", "c"}) || p.took["c"] > 0 {
			t.Errorf("accepted %q, the last after %v", p.order, p.took["c"])
		}
		if !slices.Equal(dropped, []string{"bad 1", "bad 2"}) || p.tries["bad 1"] != webhookTries || deleted != 5 {
			t.Errorf("dropped %q after %d tries, deleted up to %d", dropped, p.tries["bad 1"], deleted)
		}
	})
}

// A wrong address or secret loses nothing.
func TestAReceiverThatRejectsEverythingLosesNoWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, dropped, deleted := deliver(t, func(p *picky, _ string) int {
			if time.Since(p.begun) < time.Hour {
				return http.StatusNotFound
			}
			return http.StatusOK
		}, 2*time.Hour, "a", "b", "c", "d", "e")
		if len(p.took) != 5 || dropped != nil || deleted != 5 {
			t.Errorf("accepted %q, dropped %q, deleted up to %d", p.order, dropped, deleted)
		}
		for reason, tries := range p.tries {
			if tries > 70 {
				t.Errorf("%s was sent %d times within an hour", reason, tries)
			}
		}
	})
}

// Without another webhook, it is not known whether the receiver rejects all of them.
func TestARejectedWebhookWaitsForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, dropped, deleted := deliver(t, func(*picky, string) int { return http.StatusUnauthorized }, time.Hour, "a")
		if p.tries["a"] < 30 || dropped != nil || deleted != 0 {
			t.Errorf("%d tries, dropped %q, deleted up to %d", p.tries["a"], dropped, deleted)
		}
	})
}

func TestRejectionsThatMayEndAreNotFinal(t *testing.T) {
	for code, want := range map[int]bool{307: false, 400: true, 404: true, 408: false, 422: true, 425: false, 429: false, 500: false, 503: false} {
		if got := (&webhookRejection{code: code}).final(); got != want {
			t.Errorf("%d: %v, want %v", code, got, want)
		}
	}
}
