package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

const (
	// maxIdleCopies limits the idle connections to one controller that are kept for copying job
	// logs. It exceeds the number of concurrent copies, so that each can reuse a connection.
	maxIdleCopies = 128
	// maxCopyDials limits the concurrent handshakes with one controller for copying job logs, so
	// that they leave CPU time for heartbeats.
	maxCopyDials = 2
)

// CopyRequest asks a controller for its local copy of a job's logs.
type CopyRequest struct {
	Job, Lease uint64
	Offset     int64
	// Follow keeps the stream open for new data while the copy is still being written.
	Follow bool
	// Whole makes the request fail if the controller's copy is incomplete or has missing byte
	// ranges.
	Whole bool
	// InBody lets the controller stream the logs in the response body instead of upgrading the
	// connection, so that the connection can be reused. The reader must not pause for long (see
	// relay.SendBody).
	InBody bool
}

// CopySource reads a controller's local copy of a job's logs as a sequence of records. The last
// record is a relay.End, whose Complete field says whether the copy has all of the logs.
type CopySource interface {
	relay.Source
	// Close releases the source. Call it after the last call to Next.
	Close()
}

func (c CopyRequest) url() string { return peerURL + pathCopy + "?" + c.query().Encode() }

func (c CopyRequest) query() url.Values {
	return url.Values{
		"job": {strconv.FormatUint(c.Job, 10)}, "lease": {strconv.FormatUint(c.Lease, 10)},
		"offset": {strconv.FormatInt(c.Offset, 10)}, "follow": {strconv.FormatBool(c.Follow)},
		"whole": {strconv.FormatBool(c.Whole)}, "in_body": {strconv.FormatBool(c.InBody)},
	}
}

func copyRequest(q url.Values) (c CopyRequest, err error) {
	if c.Job, err = strconv.ParseUint(q.Get("job"), 10, 64); err != nil {
		return c, fmt.Errorf("job: %w", err)
	}
	if c.Lease, err = strconv.ParseUint(q.Get("lease"), 10, 64); err != nil {
		return c, fmt.Errorf("lease: %w", err)
	}
	if c.Offset, err = strconv.ParseInt(q.Get("offset"), 10, 64); err != nil || c.Offset < 0 {
		return c, fmt.Errorf("offset: %q is not a valid offset", q.Get("offset"))
	}
	c.Follow, c.Whole, c.InBody = q.Get("follow") == "true", q.Get("whole") == "true", q.Get("in_body") == "true"
	return c, nil
}

// copyStream returns the handler that serves the local copy of a job's logs to another controller.
func copyStream(s Server, internal Internal, nodeID string, logger *slog.Logger) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		want, err := copyRequest(r.URL.Query())
		if err != nil {
			return s.Refuse(wire.CodeBadRequest, "%v", err)
		}
		source, err := internal.Copy(r.Context(), want)
		if err != nil {
			return s.Refuse(wire.CodeNotFound, "controller %s has no such copy; use another controller", nodeID)
		}
		defer source.Close() // Send no longer uses source once it returns
		if want.InBody {
			w.Header().Set("Content-Type", wire.StreamMediaType)
			if !want.Follow {
				w = unflushed{w}
			}
			err = relay.SendBody(r.Context(), w, want.Offset, source)
		} else {
			var conn relay.Conn
			if conn, err = s.Upgrade(w, r); err != nil {
				return err
			}
			err = relay.Send(r.Context(), conn, want.Offset, source, relay.SendOptions{})
		}
		if err != nil {
			logger.Debug("copy ended early", "job", model.JobID(want.Job), "err", err)
		}
		return nil
	}
}

// unflushed is a ResponseWriter that ignores flushes. It is used when the logs are sent without
// waiting for new output, so that short logs go out in a single write.
type unflushed struct{ http.ResponseWriter }

// Flush implements http.Flusher.
func (unflushed) Flush() {}

// Unwrap is for http.ResponseController.
func (u unflushed) Unwrap() http.ResponseWriter { return u.ResponseWriter }

// Copy opens a stream of another controller's copy of a job's logs, to be read with relay.Receive.
// ctx applies only to opening the stream. Copy returns an error if that controller has no copy.
// With want.InBody, the connection returns to the pool after an error response or the final
// relay.End.
func (c *Client) Copy(ctx context.Context, nodeID string, want CopyRequest) (relay.Conn, error) {
	if !want.InBody {
		return c.dialCopy(ctx, nodeID, want)
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = progress.WithTimeout(ctx, peerDeadline)
		defer cancel()
	}
	stream, cancel := context.WithCancelCause(progress.Observe(context.Background(), func() { progress.Report(ctx) }))
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	conn, err := c.peer(nodeID).openCopy(stream, cancel, want)
	if err != nil {
		cancel(nil)
		return nil, fmt.Errorf("request copy from %s: %w", nodeID, err)
	}
	return conn, nil
}

// dialCopy implements Copy on a new connection instead of a pooled one. A pooled connection may
// have died silently while idle, which would cause a gap in the logs that the caller sees.
func (c *Client) dialCopy(ctx context.Context, nodeID string, want CopyRequest) (relay.Conn, error) {
	r, err := http.NewRequest(http.MethodGet, want.url(), nil)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", nodeID, err)
	}
	conn, resp, err := relay.DialUpgrade(ctx, r, func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx, nodeID) })
	if err != nil {
		if resp != nil {
			_ = resp.Body.Close()
		}
		return nil, fmt.Errorf("request copy from %s: %w", nodeID, err)
	}
	return conn, nil
}

// openCopy requests a stream on a pooled connection. The stream lasts until ctx ends, and cancel
// must be the function that cancels ctx.
func (p *peer) openCopy(ctx context.Context, cancel context.CancelCauseFunc, want CopyRequest) (relay.Conn, error) {
	var waits atomic.Bool
	defer waits.Store(false)
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { waits.Store(true) }, // called again if an idle connection was dead
		GotConn: func(httptrace.GotConnInfo) { waits.Store(false) },
	}
	ctx = httptrace.WithClientTrace(context.WithValue(ctx, waitsKey{}, &waits), trace)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, want.url(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := p.copies.RoundTrip(r)
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			p.copies.CloseIdleConnections() // the idle ones may be dead too, and each would cost a timeout
		}
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return newBodyConn(resp.Body, cancel), nil
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxPeerBody)) // lets the connection be reused
	_ = resp.Body.Close()
	return nil, fmt.Errorf("%w: %s", ErrPeerFailed, resp.Status)
}

// waitsKey is the context key for an *atomic.Bool that is true while the request is waiting for a
// connection.
type waitsKey struct{}

// errNotNeeded aborts a dial whose request no longer needs a connection.
var errNotNeeded = errors.New("the connection is no longer needed")

// limitDials wraps dial to allow at most maxCopyDials concurrent calls. It skips a dial if the
// request has obtained another connection in the meantime. net/http would dial anyway, so each
// request in a burst would cost a handshake for a connection that the server later closes unused.
func limitDials(dial dialFunc) dialFunc {
	running := make(chan struct{}, maxCopyDials)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := progress.WithTimeout(ctx, peerDeadline) // net/http's dial context outlives the request
		defer cancel()
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
			if waits, ok := ctx.Value(waitsKey{}).(*atomic.Bool); ok && !waits.Load() {
				return nil, errNotNeeded
			}
			return dial(ctx, network, address)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// bodyConn adapts an HTTP response body to relay.Conn. It discards writes, because the receiver of
// a log stream writes nothing but acknowledgments. A read deadline applies to a single Read.
type bodyConn struct {
	body     io.ReadCloser
	cancel   context.CancelCauseFunc // ends the request
	deadline *time.Timer
}

func newBodyConn(body io.ReadCloser, cancel context.CancelCauseFunc) *bodyConn {
	return &bodyConn{body, cancel, time.AfterFunc(peerDeadline, func() { cancel(os.ErrDeadlineExceeded) })}
}

func (c *bodyConn) Read(p []byte) (int, error) {
	defer c.deadline.Stop()
	return c.body.Read(p)
}

func (*bodyConn) Write(p []byte) (int, error)      { return len(p), nil }
func (*bodyConn) SetWriteDeadline(time.Time) error { return nil }

func (c *bodyConn) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		c.deadline.Stop()
	} else {
		c.deadline.Reset(time.Until(t))
	}
	return nil
}

// Close ends the request. That closes the connection, unless the body was read to its end.
func (c *bodyConn) Close() error {
	c.deadline.Stop()
	c.cancel(nil)
	return c.body.Close()
}
