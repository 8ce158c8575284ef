package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"rcd/controller/api"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Timeouts and pauses of webhooks.
const (
	webhookTimeout    = 10 * time.Second // for one attempt
	webhookFirstPause = time.Second      // after a failed attempt; doubled after each
	webhookLastPause  = time.Minute      // maximum pause
	webhookAlarm      = time.Minute      // of failed attempts before the alarm
)

// webhookBatch is how many webhooks are sent before one entry deletes them from the lease table,
// unless none are left. After a failover, up to this many are sent again.
const webhookBatch = 64

// ErrURL means that the URL of the receiver is invalid. It does not contain the URL.
var ErrURL = errors.New("invalid webhook URL; use http:// or https:// with a host, for example https://alerts.example.com/rc")

// Leader is what a Sender needs from the controller that leads. Its methods may be called
// concurrently.
type Leader interface {
	// View returns the current lease table. It does not block.
	View() *fsm.View
	// Propose appends a command to the log and waits until it is applied.
	Propose(ctx context.Context, body any) error
	// RaiseAlarm adds an alarm, or replaces the one with this code. Its message is title + rest.
	RaiseAlarm(code string, since time.Time, title, rest string)
	ClearAlarm(code string)
}

// Sender sends events of devices and jobs to a URL. The lease table contains the unsent ones.
type Sender struct {
	target  atomic.Pointer[webhookTarget] // nil: disabled
	client  *http.Client
	log     *slog.Logger
	timeout time.Duration
	pause   time.Duration // first pause after a failure
	wake    chan struct{} // receives when the lease table may contain more
}

// webhookTarget is the receiver of webhooks.
type webhookTarget struct {
	url      string
	secret   []byte
	chat     bool // see isChat
	textOnly bool
	teams    bool
	replaced chan struct{} // closed when it is no longer the target
}

// New returns a Sender without a receiver. pause follows the first failed attempt; 0 means a second.
func New(log *slog.Logger, pause time.Duration) *Sender {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxResponseHeaderBytes = 64 << 10
	return &Sender{
		log:     log,
		timeout: webhookTimeout, pause: cmp.Or(pause, webhookFirstPause), wake: make(chan struct{}, 1),
		client: &http.Client{
			Transport: transport,
			// Do not send webhooks to a location that the operator did not configure.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// Receiver is where and how webhooks are sent.
type Receiver struct {
	URL    string // "": nowhere
	Secret string // for the signature; may be ""
	// TextOnly: the receiver is a chat, and the body has only the field text.
	TextOnly bool
	// Teams: the receiver is a Microsoft Teams workflow, and the body is a card.
	Teams bool
}

// Configure sets the receiver. A webhook that the previous one did not accept is sent again at once.
func (w *Sender) Configure(to Receiver) {
	var next *webhookTarget
	if to.URL != "" {
		next = &webhookTarget{
			url: to.URL, secret: []byte(to.Secret), replaced: make(chan struct{}),
			chat: to.TextOnly || to.Teams || isChat(to.URL), textOnly: to.TextOnly, teams: to.Teams,
		}
	}
	if old := w.target.Swap(next); old != nil {
		close(old.replaced)
	}
}

// Enabled reports whether there is a receiver.
func (w *Sender) Enabled() bool { return w.target.Load() != nil }

// Changed is called after changes of the lease table. It does not block.
func (w *Sender) Changed() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Run sends webhooks on the leader, until ctx ends.
func (w *Sender) Run(ctx context.Context, c Leader) {
	defer c.ClearAlarm(wire.AlarmWebhooks)
	defer w.client.CloseIdleConnections()
	dropped := droppedWebhooks{leader: c}
	defer dropped.end()
	w.send(ctx, c.View, func(through uint64) error {
		return c.Propose(ctx, &command.WebhooksSent{Through: through})
	}, func(failing time.Duration, err error) {
		if err == nil {
			c.ClearAlarm(wire.AlarmWebhooks)
		} else if failing >= webhookAlarm {
			raiseWebhookAlarm(c, err)
		}
	}, dropped.add)
}

// send sends the webhooks of the lease table in order until ctx ends, and repeats each until the
// URL accepts it, or rejects it for good (webhookQueue). sent deletes them from the table up to a
// number. report is called after each attempt, with the time since the first failure. dropped is called
// for each webhook that the URL has rejected for good.
func (w *Sender) send(ctx context.Context, table func() *fsm.View, sent func(through uint64) error,
	report func(failing time.Duration, err error), dropped func(row *model.Webhook, why error)) {
	var deleted uint64 // number
	queue := newWebhookQueue(w.pause)
	merged := mergedWebhooks{}
	var receiver *webhookTarget // of the last attempt
	pause, failing := w.pause, time.Time{}
	for ctx.Err() == nil {
		next, due := queue.next(table(), time.Now())
		if last := queue.last; last > deleted && (next == nil || !failing.IsZero() || last-deleted >= webhookBatch) {
			if err := sent(last); err != nil {
				w.log.Info("sent webhooks not deleted yet; they may be sent again", "err", err)
			} else {
				deleted = last
			}
		}
		if next == nil {
			w.await(ctx, due)
			continue
		}
		to := w.target.Load()
		if to == nil { // another epoch begins soon, see errSwitched in controller
			_ = clock.Sleep(ctx, w.pause)
			continue
		}
		if to != receiver {
			receiver = to
			queue.forgive()
		}
		if to.chat && (repeatsRack(next) || merged.contains(next)) {
			queue.finish(next.Number)
			continue
		}
		if to.chat {
			next = merged.byHost(table(), next)
		}
		err := w.post(ctx, to, next, jobOf(table(), next))
		if ctx.Err() != nil && err != nil {
			return // the next leader sends it
		}
		if err == nil {
			queue.accept(next.Number)
			pause, failing = w.pause, time.Time{}
			report(0, nil)
			continue
		}
		refusal, rejected := errors.AsType[*webhookRejection](err)
		var requested time.Duration
		if rejected {
			requested, rejected = refusal.retryAfter, refusal.final()
		}
		if rejected && queue.reject(next.Number, time.Now()) {
			w.log.Error("webhook dropped, because the receiver rejects it and accepts others", "event", next.Kind, "id", webhookID(next),
				"device", next.Device, "job", model.JobID(next.Job), "err", err)
			dropped(next, err)
			continue
		}
		w.log.Warn("webhook not delivered; retrying", "event", next.Kind, "id", webhookID(next), "retry_in", max(pause, requested), "err", err)
		first := failing.IsZero()
		if first {
			failing = time.Now()
		}
		report(time.Since(failing)+requested, err) // the alarm must not wait for the end of a long pause
		if rejected && first {
			continue // the next webhook shows whether the receiver rejects all of them
		}
		select {
		case <-time.After(max(pause, requested)):
			pause = min(2*pause, webhookLastPause)
		case <-to.replaced:
			pause = w.pause
		case <-ctx.Done():
		}
	}
}

// await waits until the lease table may contain more webhooks, or a rejected one is due, if any is.
func (w *Sender) await(ctx context.Context, due time.Time) {
	var again <-chan time.Time
	if !due.IsZero() {
		timer := time.NewTimer(time.Until(due))
		defer timer.Stop()
		again = timer.C
	}
	select {
	case <-w.wake:
	case <-again:
	case <-ctx.Done():
	}
}

// raiseWebhookAlarm raises the alarm for waiting webhooks.
func raiseWebhookAlarm(c Leader, why error) {
	view := c.View()
	oldest := view.NextWebhook(0)
	if oldest == nil {
		return
	}
	c.RaiseAlarm(wire.AlarmWebhooks, time.UnixMilli(oldest.AtMS), "webhooks are not being delivered", fmt.Sprintf(
		": %v. Check the receiver, --webhook-url and --webhook-format; rc has queued %s", why, textfmt.Count(view.WebhookCount(), "webhook")))
}

// webhookID returns the ID of a webhook, which is the same for all attempts. It is not that of the event,
// which can have several webhooks.
func webhookID(w *model.Webhook) string {
	id := fmt.Sprintf("%d-%d", w.Generation, w.Number)
	if w.Kind == model.WebhookGap {
		return "gap-" + id
	}
	return id
}

// bodyOf returns the body of a webhook. job is the result of jobOf.
func bodyOf(w *model.Webhook, job *model.Job) wire.Webhook {
	body := wire.Webhook{
		Event: w.Kind.String(), Device: w.Device, Reason: w.Reason, Rack: w.Rack,
		At: time.UnixMilli(w.AtMS).UTC(), Index: api.EventID(w.Generation, w.Index, w.Position),
	}
	if w.Job != 0 {
		body.Job = model.JobID(w.Job)
	}
	if job != nil {
		body.Name = job.Name
	}
	if w.Array != 0 {
		body.Array = model.ArrayID(w.Array)
	} else if job != nil && job.State.Terminal() {
		body.Code, body.Message = job.EndCode().String(), oldtext.Reword(job.EndText())
		body.CutShort = job.CutShort
	}
	if p := w.Problem; p != nil {
		body.Problem, body.Subject = p.Code, p.Subject
		body.Reason, body.Command = p.Message, p.Command
	}
	if w.Kind == model.WebhookGap {
		body.Reason = fmt.Sprintf("%d webhooks up to %s were dropped; check the devices and jobs", w.Lost, body.Index)
	}
	if job != nil && w.Kind.Notice() {
		if body.Notify = job.Notify; isUnrequested(w.Kind) && len(job.Notify) == 0 {
			body.Notify = []string{job.Submitter}
		}
	}
	body.Text = textOf(w, &body, job)
	return body
}

// encode returns a body in the format of the receiver.
func (to *webhookTarget) encode(body wire.Webhook) ([]byte, error) {
	if to.teams {
		return json.Marshal(teamsMessage(body.Text))
	}
	if to.textOnly {
		return json.Marshal(map[string]string{"text": body.Text})
	}
	return json.Marshal(body)
}

// post makes one attempt. job is the result of jobOf. The error does not contain the URL, which may be
// secret.
func (w *Sender) post(ctx context.Context, to *webhookTarget, row *model.Webhook, job *model.Job) error {
	raw, err := to.encode(bodyOf(row, job))
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to.url, bytes.NewReader(raw))
	if err != nil {
		return ErrURL
	}
	stamp := strconv.FormatInt(time.Now().Unix(), 10)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "rcd")
	r.Header.Set(wire.HeaderWebhookID, webhookID(row))
	r.Header.Set(wire.HeaderWebhookTimestamp, stamp)
	if len(to.secret) > 0 {
		r.Header.Set(wire.HeaderWebhookSignature, signature(to.secret, stamp, raw))
	}
	resp, err := w.client.Do(r)
	if err != nil {
		if named := (*url.Error)(nil); errors.As(err, &named) {
			err = named.Err
		}
		return err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // also so that the connection can be reused
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return rejectionOf(resp, body, r.URL)
	}
	return nil
}

// signature returns the signature, with which the receiver can verify the sender and the time.
func signature(secret []byte, stamp string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(stamp + "."))
	mac.Write(body)
	return "sha256=" + hex.EncodeToString(mac.Sum(nil))
}
