package httpstream

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

// NewClient starts a client on conn. Closing the result closes conn.
func NewClient(ctx context.Context, conn io.ReadWriteCloser) (*http.ClientConn, error) {
	t := &http.Transport{
		Protocols: onlyHTTP2(), DisableCompression: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return &netConn{ReadWriteCloser: conn}, nil },
	}
	return t.NewClientConn(ctx, "http", "stream:80")
}

// StatusError is the response to a request that the other side has refused.
type StatusError struct {
	Status int // HTTP status code
	Text   string
}

// Error returns the text of the response.
func (e *StatusError) Error() string { return cmp.Or(e.Text, http.StatusText(e.Status)) }

// maxText is the maximum length of the text of a refused request, in bytes.
const maxText = 4 << 10

// Get returns the body of a response of up to a megabyte.
func Get(ctx context.Context, c *http.ClientConn, path string) ([]byte, error) {
	r, err := send(ctx, c, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	return io.ReadAll(io.LimitReader(r.Body, 1<<20))
}

func send(ctx context.Context, c *http.ClientConn, method, path string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://stream"+path, body)
	if err != nil {
		return nil, err
	}
	r, err := c.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("connect to the host: %w", err)
	}
	if r.StatusCode != http.StatusOK {
		defer r.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(r.Body, maxText))
		return nil, &StatusError{r.StatusCode, strings.TrimSpace(string(text))}
	}
	return r, nil
}

// Stream is a connection. Read returns io.EOF when the other side has closed it.
type Stream struct {
	io.Reader
	io.Writer
	body   io.Closer
	input  *io.PipeWriter
	cancel context.CancelFunc
}

// Connect opens a connection to what path names. The end of ctx after that does not close it. The error
// is a *StatusError if the other side has refused it.
func Connect(ctx context.Context, c *http.ClientConn, path string) (*Stream, error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	body, input := io.Pipe()
	r, err := send(lasting, c, http.MethodPost, path, body)
	if err != nil {
		cancel()
		input.Close()
		return nil, err
	}
	return &Stream{Reader: r.Body, Writer: input, body: r.Body, input: input, cancel: cancel}, nil
}

// CloseWrite ends the direction to the other side.
func (s *Stream) CloseWrite() error { return s.input.Close() }

// Close closes the connection in both directions.
func (s *Stream) Close() error {
	s.cancel()
	s.input.CloseWithError(io.ErrClosedPipe)
	return s.body.Close()
}
