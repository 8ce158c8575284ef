// Package overload lets the callers of package client choose, through a context, how their requests
// behave while the cluster is overloaded.
//
// Some lookups give up after a few seconds, so that an outage does not delay a command. A busy
// controller must not make them skip a warning, for example that a job will not see some files, so
// they use WithTimeout. Commands that stop jobs use Urgent, and checks that only save time use Optional.
package overload

import (
	"context"
	"sync"
	"time"
)

// Header and HeaderUrgent are the name and value of the HTTP header that marks an urgent request
// (RFC 9218). An urgent request overtakes only requests of the same user, so anyone may send it.
const (
	Header       = "Priority"
	HeaderUrgent = "u=0"
)

type urgentKey struct{}

// Urgent returns a context whose requests skip ahead of the same user's other reads, and are
// retried without exponential backoff. This lets a user whose script floods the cluster still stop
// jobs.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// IsUrgent reports whether ctx derives from the result of Urgent.
func IsUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }

type optionalKey struct{}

// Optional returns a context whose calls fail at the first response with the code overloaded.
func Optional(ctx context.Context) context.Context {
	return context.WithValue(ctx, optionalKey{}, true)
}

// IsOptional reports whether ctx derives from the result of Optional.
func IsOptional(ctx context.Context) bool { return ctx.Value(optionalKey{}) != nil }

type timeoutKey struct{}

type timeout struct {
	outer  *timeout // may be nil
	length time.Duration

	mu       sync.Mutex // guards the fields below
	timer    *time.Timer
	deadline time.Time
}

// WithTimeout returns a context that ends after length, with context.DeadlineExceeded as its cause.
// Extend restarts the timeout, so the context does not expire while controllers are merely
// overloaded.
func WithTimeout(ctx context.Context, length time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &timeout{outer: timeoutOf(ctx), length: length, deadline: time.Now().Add(length)}
	t.timer = time.AfterFunc(length, func() { cancel(context.DeadlineExceeded) })
	return context.WithValue(ctx, timeoutKey{}, t), func() {
		t.timer.Stop()
		cancel(nil)
	}
}

// Extend restarts every WithTimeout timeout in ctx, counting from the end of pause. The client
// calls it when a controller responds that it is overloaded and the next attempt follows after
// pause. It is safe for concurrent use.
func Extend(ctx context.Context, pause time.Duration) {
	for t := timeoutOf(ctx); t != nil; t = t.outer {
		t.mu.Lock()
		if deadline := time.Now().Add(pause + t.length); deadline.After(t.deadline) {
			t.deadline = deadline
			t.timer.Reset(pause + t.length)
		}
		t.mu.Unlock()
	}
}

func timeoutOf(ctx context.Context) *timeout {
	t, _ := ctx.Value(timeoutKey{}).(*timeout)
	return t
}
