package progress

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

type observerKey struct{}

// Report reports progress to all observers of ctx.
func Report(ctx context.Context) {
	if observe, ok := ctx.Value(observerKey{}).(func()); ok {
		observe()
	}
}

// Busy reports progress each second, for work that moves no bytes and has timeouts of its own. It does so
// until stop is called, and at most for limit.
func Busy(ctx context.Context, limit time.Duration) (stop func()) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for {
			select {
			case <-time.After(time.Second):
				Report(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		reporter.Wait()
	}
}

// Observe adds an observer to those of ctx. f may be called concurrently, and after the end of ctx.
func Observe(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, observerKey{}, func() {
		f()
		Report(ctx)
	})
}

// Unobserved returns ctx without its observers.
func Unobserved(ctx context.Context) context.Context {
	return context.WithValue(ctx, observerKey{}, nil)
}

// WithTimeout is context.WithTimeout, but each report starts the time again. The context has no
// Deadline of its own. Derived contexts have context.DeadlineExceeded only as their cause.
func WithTimeout(ctx context.Context, idle time.Duration) (context.Context, context.CancelFunc) {
	if idle <= 0 {
		return context.WithTimeout(ctx, idle)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := AfterFunc(idle, func() { cancel(context.DeadlineExceeded) })
	return Observe(expiring{ctx}, timer.Touch), func() {
		timer.Stop()
		cancel(nil)
	}
}

type expiring struct{ context.Context }

func (c expiring) Err() error {
	err := c.Context.Err()
	if err != nil && errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// Timer calls a function after a time without progress. It is safe for concurrent use.
type Timer struct {
	timer *time.Timer

	mu   sync.Mutex
	idle time.Duration // guarded by mu; 0: stopped
}

// AfterFunc returns a running Timer.
func AfterFunc(idle time.Duration, f func()) *Timer {
	return &Timer{timer: time.AfterFunc(idle, f), idle: idle}
}

// Touch starts the time again, unless the timer is stopped.
func (t *Timer) Touch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.idle > 0 {
		t.timer.Reset(t.idle)
	}
}

// Reset starts the timer with another time.
func (t *Timer) Reset(idle time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idle = idle
	t.timer.Reset(idle)
}

// Stop stops the timer until Reset.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idle = 0
	t.timer.Stop()
}

// Mark is the time of the last progress; at first there is none. It is safe for concurrent use.
type Mark struct {
	mu sync.Mutex
	at time.Time // guarded by mu
}

// Touch sets the time to now.
func (m *Mark) Touch() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.at = time.Now()
}

// Left returns the time until there has been no progress for idle, or 0 if that is already so.
func (m *Mark) Left(idle time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(idle-time.Since(m.at), 0)
}

// Writer writes to W in pieces of at most Piece bytes, and calls Renew before each. A deadline that
// Renew sets thus limits a piece, and not a message of any size.
type Writer struct {
	W     io.Writer
	Piece int
	Renew func() error
}

// Write implements io.Writer.
func (w Writer) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if err = w.Renew(); err == nil {
			var n int
			n, err = w.W.Write(p[written:min(len(p), written+w.Piece)])
			written += n
		}
	}
	return written, err
}

// Reader returns r, and calls moved after each read that has returned bytes but not the end. So a short
// body of HTTP causes no call.
func Reader(r io.Reader, moved func(n int)) io.Reader { return reader{r, moved} }

type reader struct {
	io.Reader
	moved func(int)
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 && err == nil {
		r.moved(n)
	}
	return n, err
}
