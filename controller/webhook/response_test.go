package webhook

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm"
)

// chat is a fake webhook receiver that rejects its first requests with a configured response. It
// also acts as the sender's Leader.
type chat struct {
	table    *webhookTable
	refusals int
	status   int
	header   http.Header
	reason   string
	textOnly bool

	begun  time.Time
	at     []time.Duration // when each request arrived, relative to begun
	bodies []string
	alarms []string
}

func (c *chat) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	c.at, c.bodies = append(c.at, time.Since(c.begun)), append(c.bodies, string(body))
	if len(c.at) > c.refusals {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
	}
	return &http.Response{StatusCode: c.status, Status: http.StatusText(c.status), Header: c.header, Body: io.NopCloser(strings.NewReader(c.reason))}, err
}

func (c *chat) View() *fsm.View                    { return c.table.machine.View() }
func (c *chat) Propose(context.Context, any) error { return nil }
func (c *chat) RaiseAlarm(_ string, _ time.Time, title, rest string) {
	c.alarms = append(c.alarms, title+rest)
}
func (c *chat) ClearAlarm(string) {}

// receive sends two webhooks to the chat for two hours of virtual time.
func (c *chat) receive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c.table, c.begun = newWebhookTable(t), time.Now()
		c.table.apply(0, fault("gpu0", "XID 1"), fault("gpu1", "XID 2"))
		w := New(quiet, 0)
		w.Configure(Receiver{URL: "http://chat.example/hooks/s3cret-key", TextOnly: c.textOnly})
		w.client.Transport = c
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		w.Run(ctx, c)
	})
}

func TestNothingIsSentDuringThePauseThatAReceiverRequests(t *testing.T) {
	const date = "Sun, 01 Mar 2026 12:00:00 GMT"
	for _, test := range []struct {
		status int
		header string
		pause  time.Duration
		alarm  bool
	}{
		{429, "30", 30 * time.Second, false},
		{429, "2.5", 2500 * time.Millisecond, false},
		{403, "30", 30 * time.Second, false},
		{503, "Sun, 01 Mar 2026 12:10:00 GMT", 10 * time.Minute, true},
		{429, "99999999999999999999", maxRetryAfter, true},
		{429, "Sun, 01 Mar 2026 11:00:00 GMT", webhookFirstPause, false},
		{429, "-5", webhookFirstPause, false},
		{429, "NaN", webhookFirstPause, false},
		{429, "soon", webhookFirstPause, false},
	} {
		c := &chat{refusals: 1, status: test.status, header: http.Header{"Retry-After": {test.header}, "Date": {date}}}
		c.receive(t)
		if want := []time.Duration{0, test.pause, test.pause}; !slices.Equal(c.at, want) || len(c.alarms) > 0 != test.alarm {
			t.Errorf("%d with Retry-After: %s: requests after %v, want %v; alarms %q", test.status, test.header, c.at, want, c.alarms)
		}
	}
}

func TestTheAlarmIncludesTheReceiversErrorText(t *testing.T) {
	c := &chat{refusals: 100, status: http.StatusGone, reason: "channel_is_archived\n"}
	c.receive(t)
	if len(c.alarms) == 0 || !strings.Contains(c.alarms[0], "Gone: channel_is_archived. ") {
		t.Errorf("alarms %q", c.alarms)
	}
}

func TestAReasonIsAShortLineWithoutTheURL(t *testing.T) {
	address, err := url.Parse("https://rc:pass-word@chat.example/hooks/s3cret-key?token=ab%2Bcd%3D")
	if err != nil {
		t.Fatal(err)
	}
	for body, want := range map[string]string{
		"{\n  \"error\": \"no such channel\"\n}": `{ "error": "no such channel" }`,
		"<!DOCTYPE html><html><head><style>p{}</style></head><body><pre>Cannot POST /hooks/s3cret-key</pre></body></html>": "Cannot POST /hooks/…",
		"ab%2Bcd%3D, ab+cd= and pass-word are wrong": "…, … and … are wrong",
		"a < b\x1b[2J\xff":                           `a < b\x1b[2J`,
		strings.Repeat("x", 1000):                    strings.Repeat("x", maxReason-1) + "…",
	} {
		if got := reasonOf([]byte(body), address); got != want {
			t.Errorf("%.40q: got %q, want %q", body, got, want)
		}
	}
}

func TestTheTextFormatSendsOnlyTheTextField(t *testing.T) {
	c := &chat{textOnly: true}
	c.receive(t)
	if want := `{"text":"box:gpu0 is out of service: XID 1. Details: rc describe box:gpu0"}`; len(c.bodies) != 2 || c.bodies[0] != want {
		t.Errorf("got %q, want first %q", c.bodies, want)
	}
}
