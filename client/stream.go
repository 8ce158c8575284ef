package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// OutputError is an error of the caller's writer, as opposed to one of the stream.
type OutputError struct{ Err error }

// Error returns the error of the writer.
func (e *OutputError) Error() string { return fmt.Sprintf("write output: %v", e.Err) }

// Unwrap returns the writer's error.
func (e *OutputError) Unwrap() error { return e.Err }

// Gap is a range of output that no longer exists.
type Gap struct {
	From, To int64
	Cause    string
}

// Line returns the line that marks the gap in the output of rc logs, with a line break.
func (g Gap) Line() string {
	return fmt.Sprintf("[rc: %d bytes missing: %s]\n", g.To-g.From, oneLine(g.Cause))
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// StreamOptions are the options of Stream.
type StreamOptions struct {
	// Stdout and Stderr receive the output in the order of the offsets. They can be the same writer
	// or nil. A writer that blocks delays the stream without losing data.
	Stdout, Stderr io.Writer
	// From is the start offset. Both streams share one sequence of offsets.
	From int64
	// Tail, if not nil, begins with this number of last lines instead, as Tail does.
	Tail *int
	// TailAt, if not nil, is called before the first write with the offset at which those lines
	// begin. It is 0 if they are the whole output.
	TailAt func(offset int64)
	// Stored reads only the output that exists now, instead of following the job.
	Stored bool
	// Gap, if not nil, is called for each gap, in order with the writes. An error ends the stream
	// like an error of a writer.
	Gap func(Gap) error
	// SkipRedrawn is as in LogsOptions. Skipped, if not nil, is called with the length of each range
	// that it omits, in order with the writes.
	SkipRedrawn bool
	Skipped     func(bytes int64)
}

// StreamEnd is the end of a stream.
type StreamEnd struct {
	Length   int64  // offset at which it ended
	State    string // of the job then
	Complete bool   // the job has ended, and Length is the length of its output
	Reason   string // if not Complete: why
	Unread   bool   // there may be more output that could not be read now
}

// Stream copies the output of a job until the job has ended and all existing output was received;
// gaps are reported. If the connection is lost, it continues at the next byte on any node, and
// sends one notice. It fails if no controller responds for LongRetryTimeout, but keeps retrying for
// as long as the controllers are overloaded.
//
// It returns the offset at which to continue, and the end of the stream or an error: an *APIError,
// an *OutageError, an *OutputError or the error of the context. An error does not mean that the job
// has failed.
func (c *Client) Stream(ctx context.Context, id string, o StreamOptions) (next int64, end StreamEnd, err error) {
	s := &stream{
		reconnector: reconnector{client: c}, id: id, stored: o.Stored || o.SkipRedrawn, skip: o.SkipRedrawn,
		begin: partOf(o.Tail, ""), begun: o.TailAt, write: o.write,
	}
	next, end, err = s.follow(ctx, o.From)
	if err != nil || o.Stored || !o.SkipRedrawn || end.Complete {
		return next, end, err
	}
	o.From, o.Tail, o.SkipRedrawn = next, nil, false
	return c.Stream(ctx, id, o)
}

// write passes a record to the writers of the caller.
func (o StreamOptions) write(_ context.Context, record relay.Record) error {
	switch r := record.(type) {
	case relay.Data:
		w := o.Stdout
		if r.Stream == wire.StreamStderr {
			w = o.Stderr
		}
		if w == nil {
			return nil
		}
		_, err := w.Write(r.Bytes)
		return err
	case relay.Gap:
		if r.Redrawn() && o.Skipped != nil {
			o.Skipped(r.To - r.From)
		}
		if !r.Redrawn() && o.Gap != nil {
			return o.Gap(Gap{From: r.From, To: r.To, Cause: r.Cause})
		}
	}
	return nil
}

// Logs copies the stdout and stderr of a job to out, in the original order, with a line for each
// gap. It returns ErrOutputMissing if there were gaps. Without follow it copies the output that
// exists now, and can wait up to 10 s for the last bytes of a job that has just ended. The output
// of jobs with an attached terminal or pipe is not stored (logs_not_stored).
func (c *Client) Logs(ctx context.Context, id string, out io.Writer, follow bool) error {
	return c.LogsWith(ctx, id, out, LogsOptions{Follow: follow})
}

// StreamLogs copies the output of a job to out until the job has ended. It is Logs with follow.
func (c *Client) StreamLogs(ctx context.Context, id string, out io.Writer) error {
	return c.Logs(ctx, id, out, true)
}

// LogsOptions are the options of LogsWith. The controller finds where to begin, so that only the
// requested output is transferred.
type LogsOptions struct {
	Follow bool
	// Tail, if not nil, is the number of lines that exist now to begin with, at most 100,000. At most the
	// last 16 MiB are searched.
	Tail *int
	// Since, if not empty, begins with what was written since then: a duration such as 10m, or a time in
	// RFC 3339. With Tail, the later of the two places counts. If an older agent has stored the output
	// without times, the error has the code times_unknown.
	Since string
	// Until, if not zero, ends the output before the first line that was begun at or after this time,
	// by the host's clock. If the output has no times, the error has the code times_unknown.
	Until time.Time
	// Zone, if not nil, puts the time at which it was written in front of each line, in this time zone.
	Zone *time.Location
	// SeparateStreams begins a new line where the output changes between stdout and stderr inside a line.
	SeparateStreams bool
	// Compact writes only the last state of each line that was redrawn, such as a progress bar. With Follow,
	// this applies to the output that exists now, and later output is written as it arrives.
	Compact bool
	// SkipRedrawn lets the controller omit long runs of states of a progress bar that later states
	// replace, in the output that exists now. Compact implies it, and Until prevents it.
	SkipRedrawn bool
}

// skipsRedrawn reports whether to request skip_redrawn. With Until, the state that replaces another
// one may be after the end.
func (o LogsOptions) skipsRedrawn() bool { return (o.SkipRedrawn || o.Compact) && o.Until.IsZero() }

// LogsWith is Logs for a part of the output, or with times.
func (c *Client) LogsWith(ctx context.Context, id string, out io.Writer, o LogsOptions) error {
	text := newLogText(out, o)
	s := &stream{
		reconnector: reconnector{client: c}, id: id, stored: !o.Follow || o.Compact || o.skipsRedrawn(), skip: o.skipsRedrawn(),
		begin: partOf(o.Tail, o.Since), write: text.write,
	}
	next, end, err := s.follow(ctx, 0)
	if err == nil && o.Follow && s.stored && !end.Complete {
		if err := text.compactor.Finish(); err != nil {
			return &OutputError{Err: err}
		}
		s = &stream{reconnector: reconnector{client: c}, id: id, write: text.write}
		_, end, err = s.follow(ctx, next)
	}
	return text.finish(end, err)
}

// logText writes the records of a job's output as text, in the form that LogsOptions selects.
type logText struct {
	write          relay.SinkFunc
	compactor      *textfmt.Compactor
	stdout, stderr *relay.Text
	missing        bool
}

func newLogText(out io.Writer, o LogsOptions) *logText {
	t := &logText{compactor: &textfmt.Compactor{W: out}}
	if o.Compact {
		out = t.compactor
	}
	t.stdout = &relay.Text{W: out, Zone: o.Zone}
	t.stderr = t.stdout
	if o.SeparateStreams {
		t.stderr = &relay.Text{Zone: o.Zone}
		t.stdout.W, t.stderr.W = textfmt.SeparateStreams(out, out)
	}
	t.write = t.take
	if !o.Until.IsZero() {
		t.write = writeUntil(o.Until, t.take)
	}
	return t
}

func (t *logText) take(ctx context.Context, record relay.Record) error {
	switch r := record.(type) {
	case relay.Gap:
		t.missing = t.missing || !r.Redrawn()
	case relay.Data:
		if r.Stream == wire.StreamStderr {
			return t.stderr.Take(ctx, record)
		}
	}
	return t.stdout.Take(ctx, record)
}

// finish writes the rest after the reading has ended with end or err, and returns the result of LogsWith.
func (t *logText) finish(end StreamEnd, err error) error {
	if errors.Is(err, errUntilReached) {
		end, err = StreamEnd{Complete: true}, nil
	}
	if failed := t.compactor.Finish(); failed != nil && err == nil {
		err = &OutputError{Err: failed}
	}
	if errors.Is(err, errTimesUnknown) {
		return errTimesUnknown // not an error of the writer
	}
	if err != nil {
		return err
	}
	if state, known := model.ParseJobState(end.State); known && state.Terminal() && !end.Complete || end.Unread {
		t.missing = true
		if err := t.stdout.Missing("bytes", end.Reason); err != nil {
			return &OutputError{Err: err}
		}
	}
	if t.missing {
		return ErrOutputMissing
	}
	return nil
}

// partOf returns the parameters that select the first byte of the output, or none.
func partOf(tail *int, since string) url.Values {
	q := url.Values{}
	if tail != nil {
		q.Set("tail", strconv.Itoa(*tail))
	}
	if since != "" {
		q.Set("since", since)
	}
	return q
}

// translate converts errors of package relay to those of this package.
func translate(err error) error {
	if sink, ok := errors.AsType[*relay.SinkError](err); ok {
		return &OutputError{Err: sink.Err}
	}
	if refusal, ok := errors.AsType[*wire.StreamError](err); ok {
		return newAPIError(0, refusal.Code, suggest.Text(refusal.Message).With(streamSteps[refusal.Code]))
	}
	return err
}

// streamSteps maps the code of a wire.StreamError to its next step.
var streamSteps = map[string]wire.Step{wire.CodeNotFound: steps.ListJobs, "not_job_owner": steps.ShowSelf}

// stream is the state of one call of Stream. Its methods run in the goroutine of the caller.
type stream struct {
	reconnector
	id     string
	stored bool        // read only the output that exists now
	skip   bool        // with stored: omit replaced states of progress bars
	begin  url.Values  // parameters that select the first byte; empty: begin at an offset
	begun  func(int64) // receives the offset that begin has selected; may be nil
	write  relay.SinkFunc
	input  *input // of an attached stream; nil for stored output

	body       *bodyConn // the current or last connection if it has no upgrade, else nil
	receivedAt time.Time // when data was last received
}

func (s *stream) follow(ctx context.Context, from int64) (next int64, end StreamEnd, err error) {
	if err := checkPath(jobPath(s.id, "")); err != nil {
		return from, StreamEnd{}, err
	}
	defer s.client.monitor.use()()
	s.lostAt = time.Now()
	options := relay.FollowOptions{
		Notice:      s.noticed,
		DialTimeout: noLimit, // dial has its own limit
	}
	if s.input != nil {
		options.Input = s.input.HandleFrame
	}
	dial := s.dial
	if len(s.begin) > 0 {
		// The first response contains the offset.
		first, start, err := s.open(ctx, 0)
		if err != nil {
			return from, StreamEnd{}, translate(err)
		}
		s.begin, from = nil, start
		if s.begun != nil {
			s.begun(start)
		}
		dial = func(ctx context.Context, offset int64) (relay.Conn, error) {
			if conn := first; conn != nil {
				first = nil
				return conn, nil
			}
			return s.dial(ctx, offset)
		}
	}
	next, last, err := relay.Follow(ctx, dial, from, relay.SinkFunc(func(ctx context.Context, record relay.Record) error {
		s.established()
		return s.write(ctx, record)
	}), options)
	if err != nil {
		return next, StreamEnd{}, translate(err)
	}
	return next, StreamEnd{Length: last.Length, State: last.State, Complete: last.Complete, Reason: last.Reason, Unread: last.Unread}, nil
}

// received is called after data was received.
func (s *stream) received() {
	s.receivedAt = time.Now()
	if s.receivedAt.Sub(s.linkedAt) >= establishedAfter {
		s.established()
	}
}

// noticed handles the loss of a connection.
func (s *stream) noticed(n relay.Notice) {
	if n.Resumed || s.at == nil {
		return
	}
	at := time.Now()
	if errors.Is(n.Err, relay.ErrPeerSilent) {
		at = s.receivedAt // no output since then
	}
	s.lost(n.Err, at)
}

func isMoved(err error) bool {
	_, moved := errors.AsType[*relay.MovedError](err)
	return moved
}

// dial connects to a node that sends the output from offset on.
func (s *stream) dial(ctx context.Context, offset int64) (relay.Conn, error) {
	if s.body != nil && s.body.failed != nil {
		return nil, relay.Permanent(s.body.failed)
	}
	if s.at != nil && s.lostErr == nil { // relay reports only the first of several losses
		s.lost(relay.ErrLinkLost, time.Now())
	}
	conn, _, err := s.open(ctx, offset)
	return conn, relay.Permanent(err)
}

// open connects to a node that sends the output from offset on, or the part that begin selects. It also
// returns the offset at which the output begins.
func (s *stream) open(ctx context.Context, offset int64) (relay.Conn, int64, error) {
	link, err := connect(ctx, &s.reconnector, func(ctx context.Context, n *node, connected func()) (openedStream, error) {
		return withRefresh(ctx, s.client, func() (openedStream, error) { return s.client.openStream(ctx, n, s.path(offset), connected) })
	})
	if err != nil {
		return nil, 0, err
	}
	conn := link.Conn
	now := time.Now()
	away := now.Round(0).Sub(s.receivedAt.Round(0)) // by the wall clock, which includes the time of a suspended laptop
	s.receivedAt = now
	s.body, _ = conn.(*bodyConn)
	if s.input != nil {
		s.input.SetLink(conn, away)
	}
	active := &activityConn{Conn: conn, received: s.received}
	active.stop = s.client.monitor.onSilent(s.at, active.abandon)
	return active, link.start, nil
}

func (s *stream) path(offset int64) string {
	q := url.Values{"offset": {strconv.FormatInt(offset, 10)}}
	if len(s.begin) > 0 {
		q = maps.Clone(s.begin)
	}
	if s.input != nil {
		s.input.ask(q)
		return jobPath(s.id, "/attach?") + q.Encode()
	}
	if s.stored {
		q.Set("follow", "false")
	}
	if s.skip {
		q.Set("skip_redrawn", "true")
	}
	if s.client.stale != nil {
		q.Set("stale", "true")
	}
	return jobPath(s.id, "/stream?") + q.Encode()
}

// openedStream is a new stream and the offset at which its output begins.
type openedStream struct {
	net.Conn
	start int64
}

// openStream opens a stream to one node.
func (c *Client) openStream(ctx context.Context, n *node, path string, connected func()) (openedStream, error) {
	limit := newDeadline(ctx, answerTimeout)
	defer limit.stop()
	req, err := c.request(limit.ctx, n, &call{method: http.MethodGet, path: path})
	if err != nil {
		return openedStream{}, err
	}
	traced := httptrace.WithClientTrace(limit.ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected() }})
	conn, resp, err := relay.RequestUpgrade(traced, req, c.transport)
	switch {
	case err == nil:
		n.learnName(resp.Header)
		if err := n.checkVersion(path); err != nil {
			_ = conn.Close()
			return openedStream{}, err
		}
		return opened(conn, resp.Header), nil
	case resp == nil:
		return openedStream{}, limit.explain(err)
	}
	if resp.StatusCode == http.StatusUpgradeRequired || resp.Header.Get(wire.HeaderInstance) == "" {
		resp.Body.Close()
		return c.openBody(limit.ctx, n, path) // a proxy has removed or rejected the upgrade
	}
	err = limit.explain(refusal(n, resp))
	return openedStream{}, cmp.Or(n.checkVersion(path), err)
}

// opened returns a stream whose response has these headers.
func opened(conn net.Conn, header http.Header) openedStream {
	start, _ := strconv.ParseInt(header.Get(wire.HeaderLogOffset), 10, 64)
	return openedStream{conn, start}
}

// activityConn calls received after each successful read.
type activityConn struct {
	net.Conn
	received func()
	stop     func() bool           // cancels the call of abandon
	why      atomic.Pointer[error] // set by abandon
}

// abandon closes the connection, so that Read fails with why.
func (c *activityConn) abandon(why error) {
	c.why.Store(&why)
	_ = c.Conn.Close()
}

func (c *activityConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

func (c *activityConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.received()
	}
	if why := c.why.Load(); why != nil && err != nil {
		err = *why
	}
	return n, err
}
