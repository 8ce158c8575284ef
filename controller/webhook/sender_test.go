package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
	"rcd/wire"
)

var quiet = slog.New(slog.DiscardHandler)

// sender returns webhooks that are posted to a handler.
func sender(t *testing.T, secret string, handler http.HandlerFunc) *Sender {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	w := New(quiet, 0)
	w.Configure(Receiver{URL: server.URL + "/hook?key=hidden", Secret: secret})
	t.Cleanup(w.client.CloseIdleConnections)
	return w
}

func TestAWebhookHasTheDocumentedFormAndASignature(t *testing.T) {
	const secret = "a-secret-of-good-length"
	var got *http.Request
	var body []byte
	w := sender(t, secret, func(_ http.ResponseWriter, r *http.Request) {
		got = r
		body, _ = io.ReadAll(r.Body)
	})
	row := &model.Webhook{Kind: model.WebhookWorkerLost, Device: "box:gpu0", Reason: "silent", AtMS: 1_700_000_000_250, Number: 7, Generation: 1, Index: 40, Position: 2}
	if err := w.post(t.Context(), w.target.Load(), row, nil); err != nil {
		t.Fatal(err)
	}
	if want := `{"event":"worker_lost","device":"box:gpu0","job":"","reason":"silent","at":"2023-11-14T22:13:20.25Z","index":"1-40-2","text":"box:gpu0 is out of service: silent. Details: rc describe box:gpu0"}`; string(body) != want {
		t.Errorf("body\n%s\nwant\n%s", body, want)
	}
	h := got.Header
	if h.Get("Content-Type") != "application/json" || h.Get("Rc-Webhook-Id") != "1-7" || got.Method != "POST" {
		t.Errorf("%s with %v", got.Method, h)
	}
	if sign := signature([]byte(secret), h.Get("Rc-Webhook-Timestamp"), body); h.Get("Rc-Webhook-Timestamp") == "" || h.Get("Rc-Webhook-Signature") != sign {
		t.Errorf("signed %q, want %q", h.Get("Rc-Webhook-Signature"), sign)
	}
	// Computed independently with: printf '1700000000.{}' | openssl dgst -sha256 -hmac
	// a-secret-of-good-length
	if sign := signature([]byte(secret), "1700000000", []byte("{}")); sign != "sha256=a1ca6b07a52d91349bc2120f6d5f228742422cb437f1834d7173614a0be0b5c2" {
		t.Errorf("a signature is %s", sign)
	}
	gap := &model.Webhook{Kind: model.WebhookGap, Number: 3, Generation: 1, Index: 9, Position: 1, Lost: 7}
	if id, body := webhookID(gap), bodyOf(gap, nil); id != "gap-1-3" || body.Index != "1-9-1" || !strings.HasPrefix(body.Reason, "7 webhooks up to 1-9-1 were dropped") {
		t.Errorf("a gap is %+v with ID %s", body, id)
	}
}

func TestAWebhookErrorDoesNotContainTheURL(t *testing.T) {
	for name, test := range map[string]struct {
		handler  http.HandlerFunc
		wantText string
	}{
		"an error":   {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }, "500"},
		"a redirect": {func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", 307) }, "307"},
		"no answer":  {func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body); <-r.Context().Done() }, "deadline"},
		"no end":     {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			w := sender(t, "", test.handler)
			if name == "no answer" {
				w.timeout = 50 * time.Millisecond
			}
			err := w.post(t.Context(), w.target.Load(), &model.Webhook{}, nil)
			if err == nil || !strings.Contains(err.Error(), test.wantText) || strings.Contains(err.Error(), "hidden") {
				t.Errorf("the error is %v", err)
			}
		})
	}
}

// tries is a transport that fails for a while.
type tries struct {
	begun time.Time
	until time.Duration // fail until then
	at    []time.Duration
	took  []string
}

func (f *tries) RoundTrip(r *http.Request) (*http.Response, error) {
	after := time.Since(f.begun)
	f.at = append(f.at, after)
	if after < f.until {
		return nil, errors.New("connection refused")
	}
	var body wire.Webhook
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return nil, err
	}
	f.took = append(f.took, body.Reason)
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody, Request: r}, nil
}

// TestAWebhookIsRetriedUntilItIsAccepted: the pauses increase, and the webhook is then deleted from
// the lease table.
func TestAWebhookIsRetriedUntilItIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newWebhookTable(t)
		table.apply(0, fault("gpu0", "XID 1"), fault("gpu1", "XID 2"))
		table.apply(0, fault("gpu0", "XID 3"))
		w := New(quiet, 0)
		w.Configure(Receiver{URL: "http://alerts.example"})
		f := &tries{begun: time.Now(), until: 5 * time.Minute}
		w.client.Transport = f
		var deleted []uint64
		var longest time.Duration
		var last error
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.send(ctx, table.machine.View, func(through uint64) error {
				deleted = append(deleted, through)
				return nil
			}, func(failing time.Duration, err error) { longest, last = max(longest, failing), err }, neverDropped(t))
		}()
		time.Sleep(10 * time.Minute)
		cancel()
		<-done
		if !slices.Equal(f.took, []string{"XID 1", "XID 2", "XID 3"}) || !slices.Equal(deleted, []uint64{3}) {
			t.Errorf("accepted %q, deleted up to %v", f.took, deleted)
		}
		if longest < 4*time.Minute || last != nil {
			t.Errorf("reported failures for %v, and at last %v", longest, last)
		}
		var pauses []string
		for i := 1; i < len(f.at)-2; i++ {
			pauses = append(pauses, (f.at[i] - f.at[i-1]).String())
		}
		if want := []string{"1s", "2s", "4s", "8s", "16s", "32s", "1m0s", "1m0s", "1m0s", "1m0s"}; !slices.Equal(pauses, want) {
			t.Errorf("pauses were %q, want %q", pauses, want)
		}
	})
}

// TestAnInterruptedWebhookIsLeftToTheNextLeader: an aborted request does not count as sent.
func TestAnInterruptedWebhookIsLeftToTheNextLeader(t *testing.T) {
	table := newWebhookTable(t)
	table.apply(0, fault("gpu0", "XID 1"))
	ctx, cancel := context.WithCancel(t.Context())
	w := sender(t, "", func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // otherwise the server does not notice that the request was aborted
		cancel()
		<-r.Context().Done()
	})
	w.send(ctx, table.machine.View, func(uint64) error {
		t.Error("the webhook was deleted")
		return nil
	}, func(time.Duration, error) { t.Error("the attempt was reported") }, neverDropped(t))
}
