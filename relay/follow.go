package relay

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/progress"
	"rcd/wire"
)

// Pauses between connections in Follow. The first pause is short because a failover takes tens of
// milliseconds. The longest one limits the load of readers on an overloaded cluster.
const (
	backoffFirst = 50 * time.Millisecond
	backoffMost  = time.Second

	// steadyAfter is how long a connection without new data must have lasted to reset the pauses.
	steadyAfter = keepAliveEvery

	// maxViolations is the number of consecutive protocol errors without progress after which
	// Follow fails. It is more than the number of controllers in a large cluster.
	maxViolations = 8

	// defaultDialTimeout is the same as the read deadline of a connection.
	defaultDialTimeout = senderTimeout
)

// DialFunc opens a connection on which the other side sends from offset on. It selects the node.
// After an error or a failed connection it is called again and may select another node. ctx limits
// only the opening of the connection. Follow ends after an error returned by Permanent, or a
// *wire.StreamError without Retry.
type DialFunc func(ctx context.Context, offset int64) (Conn, error)

// permanentError marks an error that a retry does not solve.
type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// Permanent marks an error of a DialFunc as final, such as a missing job or a malformed request.
// Follow then returns err itself. Permanent(nil) returns nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err: err}
}

// Notice reports a change of the connection of a Follow.
type Notice struct {
	// Resumed is false when the connection has failed, and true when a new one has delivered its
	// first frame.
	Resumed bool
	// Offset is the next offset to deliver.
	Offset int64
	// Err is why the connection failed; nil if Resumed.
	Err error
	// After is the time without a connection; 0 unless Resumed.
	After time.Duration
}

// FollowOptions are optional parameters of Follow.
type FollowOptions struct {
	// Notice, if set, is called for each failure and each resumption, alternately, in the goroutine
	// that called Follow. It must not block.
	Notice func(Notice)
	// DialTimeout limits each call of dial, from its last progress; 0 means 5 s.
	DialTimeout time.Duration
	// Input, if set, is called with the frames for attached clients: acks of input (FrameAck of
	// StreamStdin), FrameEOF when the job accepts no further input, and FrameLive. It must not
	// block; the payload is valid until it returns. If the caller writes input to the Conn, concurrent
	// writes must not mix.
	Input func(wire.Frame)
}

// Follow reads a stream to its End over any number of connections. When a connection fails, it
// opens a new one at the next offset after a pause of 50 ms to 1 s with jitter, until ctx ends. The
// sink receives every record once and in order.
//
// It returns the next offset and the End, or the error that ended it: a permanent error of dial, an
// error of the other side without Retry, a *SinkError, the cause with which ctx ended, or
// ErrProtocol after eight consecutive protocol errors without progress.
func Follow(ctx context.Context, dial DialFunc, from int64, sink Sink, opts FollowOptions) (next int64, end End, err error) {
	f := &follower{dial: dial, opts: opts, sink: sink, next: from}
	if f.opts.DialTimeout <= 0 {
		f.opts.DialTimeout = defaultDialTimeout
	}
	for {
		before, began := f.next, time.Now()
		end, err := f.once(ctx)
		if err == nil {
			return f.next, end, nil
		}
		if ctx.Err() != nil {
			return f.next, End{}, context.Cause(ctx)
		}
		if f.next > before {
			f.failures, f.violations = 0, 0
		} else if f.linked && time.Since(began) >= steadyAfter {
			f.failures = 0
		}
		if err, final := f.final(err); final {
			return f.next, End{}, err
		}
		f.lost(err)
		if clock.Sleep(ctx, backoff(f.failures)) != nil {
			return f.next, End{}, context.Cause(ctx)
		}
		f.failures++
	}
}

// follower is the state of a Follow.
type follower struct {
	dial DialFunc
	sink Sink
	opts FollowOptions

	next       int64
	linked     bool // the last attempt had a connection
	failures   int  // consecutive attempts without progress
	violations int
	lostAt     time.Time // zero while there is a connection
}

// once opens and reads one connection.
func (f *follower) once(ctx context.Context) (End, error) {
	dialCtx, cancel := progress.WithTimeout(ctx, f.opts.DialTimeout)
	conn, err := f.dial(dialCtx, f.next)
	cancel()
	f.linked = err == nil
	if err != nil {
		return End{}, err
	}
	next, end, err := receive(ctx, conn, f.next, f.sink, f.contact, f.opts.Input)
	f.next = next
	return end, err
}

// final reports whether err ends the Follow, and returns the error to report.
func (f *follower) final(err error) (error, bool) {
	var permanent *permanentError
	var refusal *wire.StreamError
	var sink *SinkError
	switch {
	case errors.As(err, &sink):
		return err, true
	case errors.As(err, &permanent):
		return permanent.err, true
	case errors.As(err, &refusal):
		return err, !refusal.Retry
	case errors.Is(err, ErrProtocol):
		f.violations++
		return err, f.violations >= maxViolations
	}
	return err, false
}

func (f *follower) lost(err error) {
	if !f.lostAt.IsZero() {
		return
	}
	f.lostAt = time.Now()
	if f.opts.Notice != nil {
		f.opts.Notice(Notice{Offset: f.next, Err: err})
	}
}

// contact is called for each frame.
func (f *follower) contact() {
	if f.lostAt.IsZero() {
		return
	}
	after := time.Since(f.lostAt)
	f.lostAt = time.Time{}
	if f.opts.Notice != nil {
		f.opts.Notice(Notice{Resumed: true, Offset: f.next, After: after})
	}
}

// backoff returns a random pause of 50% to 100% of min(50 ms << failures, 1 s), so that the readers
// of a failed node do not reconnect at the same time.
func backoff(failures int) time.Duration {
	d := backoffMost
	if failures < 5 { // larger shifts exceed the maximum
		d = min(d, backoffFirst<<failures)
	}
	return d/2 + rand.N(d/2)
}
