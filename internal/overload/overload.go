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

// Header and HeaderUrgent mark an urgent request, as in RFC 9218. It only overtakes requests of the same
// user, so anyone may send it.
const (
	Header       = "Priority"
	HeaderUrgent = "u=0"
)

type urgentKey struct{}

// Urgent returns a context whose requests do not queue behind the other reads of their user, and are
// retried without growing pauses. So a user whose script floods the cluster can still stop its jobs.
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
// The time starts again after each pause that is passed to Extend.
func WithTimeout(ctx context.Context, length time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &timeout{outer: timeoutOf(ctx), length: length, deadline: time.Now().Add(length)}
	t.timer = time.AfterFunc(length, func() { cancel(context.DeadlineExceeded) })
	return context.WithValue(ctx, timeoutKey{}, t), func() {
		t.timer.Stop()
		cancel(nil)
	}
}

// Extend reports that a controller has responded that it is overloaded, and that the next attempt
// follows after pause. It can be called concurrently.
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
