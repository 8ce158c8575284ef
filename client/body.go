package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"rcd/wire"
)

// uploadMost is the maximum size of one request of a bodyConn: half of nginx's default limit of 1
// MB.
const uploadMost = 512 << 10

// uploadWait is how long the controller may wait for the job to accept the data.
const uploadWait = 30 * time.Second

// bodyConn is a stream through a proxy that does not forward upgrades. The controller sends data in
// the body of a response; the client sends data in successive requests.
type bodyConn struct {
	net.Conn
	cancel context.CancelFunc
	work   sync.WaitGroup
	nudge  chan struct{} // wakes upload; capacity 1
	failed error         // final error; set before work ends

	mu  sync.Mutex
	out []byte // guarded by mu; at most the window of input, and acks
}

// Write returns immediately. An error of the upload ends reading.
func (c *bodyConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	c.out = append(c.out, p...)
	c.mu.Unlock()
	select {
	case c.nudge <- struct{}{}:
	default:
	}
	return len(p), nil
}

// next waits for written data and returns it, or nil after the end of ctx.
func (c *bodyConn) next(ctx context.Context) []byte {
	for {
		c.mu.Lock()
		n := min(len(c.out), uploadMost)
		piece := c.out[:n:n]
		if c.out = c.out[n:]; len(c.out) == 0 {
			c.out = nil
		}
		c.mu.Unlock()
		if n > 0 {
			return piece
		}
		select {
		case <-c.nudge:
		case <-ctx.Done():
			return nil
		}
	}
}

// Close ends the stream and waits for its requests.
func (c *bodyConn) Close() error {
	err := c.Conn.Close()
	c.cancel()
	c.work.Wait()
	return err
}

// openBody opens a stream without an upgrade. ctx applies only to the opening.
func (c *Client) openBody(ctx context.Context, n *node, path string) (openedStream, error) {
	accept := func(h http.Header) { h.Set("Accept", wire.StreamMediaType) }
	resp, err := c.open(ctx, context.WithoutCancel(ctx), n, &call{method: http.MethodGet, path: path, headers: accept}, func() {})
	if err != nil {
		return openedStream{}, err
	}
	if resp.Header.Get("Content-Type") != wire.StreamMediaType {
		defer resp.limit.stop()
		return openedStream{}, refusal(n, resp.Response)
	}
	resp.limit.timer.Stop()
	near, far := net.Pipe()
	conn := &bodyConn{Conn: near, cancel: resp.limit.stop, nudge: make(chan struct{}, 1)}
	conn.work.Go(func() {
		defer far.Close()
		defer resp.Body.Close()
		_, _ = io.Copy(far, resp.Body)
	})
	conn.work.Go(func() {
		defer far.Close()
		conn.failed = c.upload(resp.limit.ctx, n, resp.Header.Get(wire.HeaderStream), conn)
	})
	return opened(conn, resp.Header), nil
}

// upload sends the written data to the stream with this ID until an error or the end of ctx. Its
// error is an *UploadError.
func (c *Client) upload(ctx context.Context, n *node, id string, conn *bodyConn) error {
	for at := 0; ; {
		frames := conn.next(ctx)
		if frames == nil {
			return nil
		}
		path := "/v1/streams/" + id + "?at=" + strconv.Itoa(at)
		_, err := withRefresh(ctx, c, func() (answer, error) {
			return c.exchange(ctx, n, &call{method: http.MethodPost, path: path, body: frames, waits: uploadWait}, func() {})
		})
		if proxy, ok := errors.AsType[*invalidResponseError](err); ok && (proxy.status < http.StatusBadGateway || proxy.status > http.StatusGatewayTimeout) {
			return &UploadError{Address: n.base, Status: proxy.status}
		}
		if err != nil {
			return nil // the controller or its stream is gone, and there may be another
		}
		at += len(frames)
	}
}
