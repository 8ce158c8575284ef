package filecopy

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/clock"
	"rcd/internal/codec"
	"rcd/internal/net/compress"
)

// Errors of Push and Pull.
var (
	// ErrNotFound means that the source does not exist.
	ErrNotFound = errors.New("no such file or directory")
	// ErrTarget means that the destination exists and cannot be replaced.
	ErrTarget = errors.New("the destination cannot be replaced")
	// ErrSilent means that nothing was transferred for Options.Silence.
	ErrSilent = errors.New("no data was transferred")
	// ErrOutsideLink: see Options.ConfineLinks.
	ErrOutsideLink = errors.New("a link leads out of the destination")
)

// RemoteError is a failure on the other side. It matches ErrNotFound, ErrDeleted and ErrTarget.
type RemoteError struct {
	Text    string
	code    code
	deleted bool
	movedTo HostList
}

// Error returns the text of the other side, without control characters.
func (e *RemoteError) Error() string { return e.Text }

// Is reports whether the error matches a sentinel error.
func (e *RemoteError) Is(target error) bool {
	if target == ErrDeleted {
		return e.deleted
	}
	return e.code == codeNotFound && target == ErrNotFound || e.code == codeTarget && target == ErrTarget
}

// userError is a local error with a complete message for the user.
type userError struct {
	text string
	is   error
}

func (e *userError) Error() string { return e.text }
func (e *userError) Unwrap() error { return e.is }

func targetError(format string, args ...any) error {
	return &userError{fmt.Sprintf(format, args...), ErrTarget}
}

// headerSize is the size of a header: the kind and the length of the message.
const headerSize = 5

const (
	// maxPending limits the bytes that wait for the connection.
	maxPending = 1 << 20
	// While messages follow each other closely, they are collected for up to batchDelay, or until
	// there are batchSize bytes. Each write wakes up all processes between the two sides.
	batchSize  = 256 << 10
	batchDelay = 2 * time.Millisecond
	// aliveAfter is the time without a message after which a side that is busy with its disk
	// reports that it is alive.
	aliveAfter = 5 * time.Second
	// drainTimeout limits the time to send the last messages.
	drainTimeout = 10 * time.Second
)

// link sends and receives messages. Messages are collected while the connection is busy, so that
// small ones need no system call each.
type link struct {
	conn io.ReadWriteCloser
	in   *bufio.Reader
	last int // length of the last message, which is still in the buffer of in
	// alive, if set, is called by receive when the other side reports that it is busy.
	alive func()

	keepOpen    bool // the peer has sent the keepOpen payload; see OpenResults
	withResults bool // the peer has sent the withResults payload; see Options.Results

	mayPack  atomic.Bool // the other side accepts kindPacked
	speed    compress.Link
	unpacked []byte // the unread messages of the last kindPacked

	active atomic.Int64 // time of the last progress, in Unix nanoseconds
	sent   atomic.Int64 // time of the last message to the other side

	mu      sync.Mutex
	changed sync.Cond
	out     []byte // guarded by mu, like the fields below
	closing bool
	err     error // of writing
	written chan struct{}
	full    chan struct{} // capacity 1; ends the wait for more messages
}

func newLink(conn io.ReadWriteCloser) *link {
	l := &link{conn: conn, in: bufio.NewReaderSize(conn, headerSize+maxMessage), written: make(chan struct{}), full: make(chan struct{}, 1)}
	l.changed.L = &l.mu
	l.active.Store(time.Now().UnixNano())
	l.sent.Store(time.Now().UnixNano())
	go l.write()
	return l
}

// write writes the collected messages until close.
func (l *link) write() {
	defer close(l.written)
	var spare []byte
	for {
		l.mu.Lock()
		for len(l.out) == 0 && !l.closing && l.err == nil {
			l.changed.Wait()
		}
		if len(l.out) == 0 || l.err != nil {
			l.mu.Unlock()
			return
		}
		data := l.out
		l.out = spare[:0]
		l.changed.Broadcast()
		l.mu.Unlock()
		_, err := l.conn.Write(l.pack(data))
		if err != nil {
			l.abort(fmt.Errorf("connection to the other side: %w", err))
			return
		}
		l.active.Store(time.Now().UnixNano())
		spare = data
		l.collect()
	}
}

// collect waits until a batch is complete, or for batchDelay.
func (l *link) collect() {
	timer := time.NewTimer(batchDelay)
	defer timer.Stop()
	select {
	case <-l.full:
	case <-timer.C:
	}
}

// flush ends collect.
func (l *link) flush() {
	select {
	case l.full <- struct{}{}:
	default:
	}
}

// send sends a message. It blocks while too many bytes
// wait for the connection.
func (l *link) send(k kind, payload []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.out) > maxPending && l.err == nil {
		l.changed.Wait()
	}
	if l.err != nil {
		return l.err
	}
	l.out = append(l.out, byte(k))
	l.out = binary.BigEndian.AppendUint32(l.out, uint32(len(payload)))
	l.out = append(l.out, payload...)
	l.sent.Store(time.Now().UnixNano())
	l.changed.Broadcast()
	if len(l.out) >= batchSize {
		l.flush()
	}
	return nil
}

func (l *link) sendValue(k kind, v any) error { return l.send(k, codec.MustMarshal(v)) }

// working reports progress without a message, such as reading a large file. It must be called
// regularly, so that the other side does not stop waiting.
func (l *link) working() error {
	now := time.Now().UnixNano()
	l.active.Store(now)
	if now-l.sent.Load() > int64(aliveAfter) {
		return l.send(kindAlive, nil)
	}
	return nil
}

// receive returns the next message that needs a reaction. The payload is valid until the next
// call. note is called for messages to the user.
//
// After an error of the connection or of the other side, send returns it as well.
func (l *link) receive(note func(string)) (kind, []byte, error) {
	for {
		k, body, err := l.readUnpacked()
		if err == nil && k == kindFail {
			var f failure
			if err = decode(body, &f); err == nil {
				err = &RemoteError{Text: printable(string(f.Text[:min(len(f.Text), maxNote)])), code: f.Code, deleted: f.Deleted, movedTo: hostListOf(f.MovedTo)}
			}
		}
		switch {
		case err != nil:
			l.abort(err)
			return 0, nil, err
		case k == kindAlive && string(body) == acceptsPacked:
			l.mayPack.Store(true)
		case k == kindAlive && string(body) == keepOpen:
			l.keepOpen = true
		case k == kindAlive && string(body) == withResults:
			l.withResults = true
		case k == kindAlive:
			if l.alive != nil {
				l.alive()
			}
		case k == kindNote:
			note(printable(string(body[:min(len(body), maxNote)])))
		default:
			return k, body, nil
		}
	}
}

// abort ends sending.
func (l *link) abort(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
	l.changed.Broadcast()
}

// read returns the next message. Its payload is in the buffer of the connection.
func (l *link) read() (kind, []byte, error) {
	_, _ = l.in.Discard(l.last) // it is buffered
	l.last = 0
	message, err := l.in.Peek(headerSize)
	if err == nil {
		n := binary.BigEndian.Uint32(message[1:])
		if n > maxMessage {
			return 0, nil, fmt.Errorf("%w: %d bytes", errMessage, n)
		}
		message, err = l.in.Peek(headerSize + int(n))
	}
	if errors.Is(err, io.EOF) && len(message) > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return 0, nil, err
	}
	l.last = len(message)
	l.active.Store(time.Now().UnixNano())
	return kind(message[0]), message[headerSize:], nil
}

// hasMore waits for the start of another message, and reports false if the connection ends instead.
func (l *link) hasMore() bool {
	_, err := l.in.Peek(l.last + 1)
	return err == nil
}

// expect receives a message of one kind.
func (l *link) expect(k kind, v any, note func(string)) error {
	got, body, err := l.receive(note)
	if err != nil {
		return err
	}
	if got != k {
		return fmt.Errorf("%w: type %d instead of %d", errMessage, got, k)
	}
	return decode(body, v)
}

// close reports err to the other side, if it is not nil, sends the remaining messages and closes the
// connection. The connection must deliver what was written before it was closed.
func (l *link) close(err error) {
	if err != nil {
		f := failure{Text: []byte(err.Error()), MovedTo: MovedTo(err)}
		switch {
		case errors.Is(err, ErrNotFound):
			f.Code, f.Deleted = codeNotFound, errors.Is(err, ErrDeleted)
		case errors.Is(err, ErrTarget):
			f.Code = codeTarget
		}
		_ = l.sendValue(kindFail, f) // fails if the other side has ended
	}
	l.mu.Lock()
	l.closing = true
	failed := l.err != nil
	l.changed.Broadcast()
	l.mu.Unlock()
	l.flush()
	if failed {
		l.conn.Close() // write may be blocked
	}
	timeout := time.AfterFunc(drainTimeout, func() { l.conn.Close() })
	<-l.written
	timeout.Stop()
	l.conn.Close()
}

// guard closes the connection when ctx ends or when there was no progress for the given time. stop
// ends it and returns err, or its cause if the connection was closed by guard.
func (l *link) guard(ctx context.Context, silence time.Duration) (guarded context.Context, stop func(err error) error) {
	ctx, cancel := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(ctx, func() { l.conn.Close() })
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for silence > 0 {
			quiet := time.Since(time.Unix(0, l.active.Load()))
			if quiet >= silence {
				cancel(fmt.Errorf("%w for %s", ErrSilent, silence))
				return
			}
			if clock.Sleep(ctx, silence-quiet) != nil {
				return
			}
		}
	}()
	return ctx, func(err error) error {
		unhook()
		cause := context.Cause(ctx)
		cancel(nil)
		<-ended
		if err != nil && cause != nil {
			return cause
		}
		return err
	}
}

// printable replaces control characters in text from the other side.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < 0x20 || r >= 0x7f && r < 0xa0 {
			return '?'
		}
		return r
	}, s)
}

// IsDisconnect reports whether a copy failed because the connection ended without a message.
func IsDisconnect(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe)
}
