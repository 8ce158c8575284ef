package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"rcd/internal/overload"
)

// An overloaded controller is running, and more connections or requests would only add to its load. This
// file decides when a call may try again.

const (
	// The least pause after overloaded doubles from overloadPauseMin to overloadPauseMax, unless Retry-After
	// is longer. Jitter adds up to the same time again.
	overloadPauseMin = 250 * time.Millisecond
	overloadPauseMax = 4 * time.Second

	// maxRetryAfter limits the pause that a response can request, so that a wrong header does not stop a wait.
	maxRetryAfter = time.Minute

	// triesPerNode is the number of rejections after which a call tries another node. Some limits apply
	// to one controller, so the others may be idle.
	triesPerNode = 3

	// NoticeOverloaded is sent when a call will have waited for overloadNoticeAfter, and then again after
	// overloadNoticeEvery at the earliest.
	overloadNoticeAfter = 5 * time.Second
	overloadNoticeEvery = time.Minute
)

// backoff paces one call while controllers respond that they are overloaded.
type backoff struct {
	begun   time.Time
	timeout time.Duration // from begun
	urgent  bool          // the pauses do not grow, and ignore Retry-After
	// pausing is called before each pause, with the time from begun to the end of the pause.
	pausing func(waited time.Duration)

	rejections int
}

func newBackoff(timeout time.Duration, pausing func(waited time.Duration)) backoff {
	return backoff{begun: time.Now(), timeout: timeout, pausing: pausing}
}

// backoffOf returns the backoff of a request that begins now.
func (c *Client) backoffOf(ctx context.Context, r *call) backoff {
	timeout := r.retryTimeout + r.waits
	switch {
	case overload.IsOptional(ctx):
		timeout = 0
	case r.follows:
		timeout = noLimit
	case r.retryTimeout >= c.retryTimeout: // the caller of any other request prefers an early error
		timeout = max(timeout, c.overloadTimeout)
	}
	b := newBackoff(timeout, func(waited time.Duration) { c.noticeOverload(waited, timeout) })
	b.urgent = overload.IsUrgent(ctx)
	return b
}

// next counts a rejection. It returns the pause before the next attempt, and the time that the call has left.
// The call must end unless the pause is shorter.
func (b *backoff) next(rejection error) (pause, left time.Duration) {
	least := overloadPauseMin
	if refusal, ok := errors.AsType[*APIError](rejection); ok && !b.urgent {
		least = min(overloadPauseMin<<min(b.rejections, 10), overloadPauseMax)
		least = max(least, min(refusal.RetryAfter, maxRetryAfter))
	}
	b.rejections++
	waited := time.Since(b.begun)
	pause, left = least+rand.N(least), b.timeout-waited
	if pause < left {
		b.pausing(waited + pause)
	}
	return pause, left
}

// staysAtNode reports whether the next attempt goes to the node that has just rejected one, which needs no
// new connection.
func (b *backoff) staysAtNode() bool { return b.rejections%triesPerNode != 0 }

// noticeOverload sends NoticeOverloaded if it is due. All calls of a client share it.
func (c *Client) noticeOverload(waited, timeout time.Duration) {
	c.mu.Lock()
	due := waited >= overloadNoticeAfter && time.Since(c.overloadNoticed) >= overloadNoticeEvery
	if due {
		c.overloadNoticed = time.Now()
	}
	c.mu.Unlock()
	if due {
		c.sendNotice(Notice{Kind: NoticeOverloaded, After: waited, RetryTimeout: timeout, Patience: timeout})
	}
}
