package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/peer"
	"rcd/controller/turns"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

// outputTimeout is how long a read without follow waits for output that is not available at once
// (law 8).
const outputTimeout = 10 * time.Second

// output is a request for the output of a job.
type output struct {
	job    *model.Job
	offset int64
	follow bool
	until  int64 // without follow: where to end; 0: at the end of the existing output
	times  bool  // print the time of each line
	skip   bool  // without follow: omit states of progress bars; see relay.SkipRedrawn
	index  uint64
	attach *wire.StreamOpen // for an attached stream; nil for stored output
	// submitter is the submitter that an attached writer claims to be.
	submitter string
	// served requests results for the job in place of its output, and query has the parameters of that request.
	served *wire.ServedRead
	query  url.Values
}

// logsPart selects a part of a job's logs, and its form.
type logsPart struct {
	tail        int64     // the number of last lines, or -1 for all
	since       time.Time // zero: from the beginning
	follow      bool
	times, skip bool // as in output
}

// parseLogsPart reads all parameters of a logsPart except follow. It returns q.err, if there is one.
func parseLogsPart(q *query) (part logsPart, err error) {
	part = logsPart{tail: q.int("tail", 0, maxTailLines, -1), times: q.bool("timestamps", false), skip: q.bool("skip_redrawn", false)}
	part.since, err = parseSince(q.Get("since"), time.Now())
	return part, cmp.Or(q.err, err)
}

// needsSearch reports whether the offset at which the part begins must be searched.
func (p logsPart) needsSearch() bool { return p.tail >= 0 || !p.since.IsZero() }

func (s *server) parseOutput(r *http.Request, who auth.Identity) (output, error) {
	q := queryOf(r)
	offset, until := q.int("offset", 0, math.MaxInt64, 0), q.int("until", 0, math.MaxInt64, 0)
	follow := q.bool("follow", true)
	part, err := parseLogsPart(q)
	if err != nil {
		return output{}, err
	}
	if part.follow = follow; follow && part.skip {
		return output{}, badRequest("skip_redrawn applies only to existing output; add follow=false")
	}
	v, job, err := s.viewJob(r)
	if err != nil {
		return output{}, err
	}
	if job.Stdio.Attached() {
		return output{}, refuse(wire.CodeLogsNotStored,
			"%s has an attached %s, so its output is not stored", job.ID(), job.Stdio).with(suggest.RC("Attach to it", "attach", job.ID()))
	}
	if err := v.checkStream(who, job, "", false); err != nil {
		return output{}, err
	}
	if job.State.Terminal() && job.OutputKnown && uint64(offset) > job.OutputLength {
		return output{}, badRequest("offset %d is after the end of the output of %s (%d bytes)", offset, job.ID(), job.OutputLength)
	}
	if part.needsSearch() {
		if q.Has("offset") {
			return output{}, badRequest("offset cannot be combined with tail or since; use only one of them")
		}
		if err := admit(r.Context(), 0); err != nil {
			return output{}, err
		}
	}
	want, err := s.locate(r, who, job, part, turnOf(r.Context()))
	want.offset, want.until, want.index = cmp.Or(want.offset, offset), cmp.Or(want.until, until), v.Index()
	return want, err
}

// locate returns the request for a part of a job's logs. turn is as in search.
func (s *server) locate(r *http.Request, who auth.Identity, job *model.Job, part logsPart, turn *turns.Request) (output, error) {
	want := output{job: job, follow: part.follow, times: part.times}
	if part.needsSearch() {
		search, err := s.newSearch(r, who, want)
		if err != nil {
			return output{}, err
		}
		search.turn = turn
		if want.offset, want.until, err = search.find(part); err != nil {
			return output{}, err
		}
	}
	want.skip = part.skip // only now, because the search needs every byte
	return want, nil
}

// logs responds with the output of a job as plain bytes.
func (s *server) logs(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.plain(w, r, who, s.parseOutput, s.copyLogs)
}

var errUpgradeRequired = &refusal{status: http.StatusUpgradeRequired, code: wire.CodeBadRequest, message: fmt.Sprintf(
	"this route needs HTTP/1.1 with Connection: Upgrade and Upgrade: %s, or Accept: %s behind a proxy that removes these; the logs route needs neither",
	relay.UpgradeProtocol, wire.StreamMediaType)}

// acceptsFrames reports whether a client can read frames. Check it before anything is opened.
func acceptsFrames(r *http.Request) bool {
	return strings.EqualFold(r.Header.Get("Upgrade"), relay.UpgradeProtocol) || r.Header.Get("Accept") == wire.StreamMediaType
}

// stream responds with the output of a job in frames, resumable at any offset.
func (s *server) stream(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.frames(w, r, who, s.parseOutput)
}

// parseFunc reads the parameters of a request for output.
type parseFunc func(r *http.Request, who auth.Identity) (output, error)

// frames responds with the stream of a job in frames. Before the first byte, it waits for the next
// leader if necessary. After that, the client resumes at its offset.
func (s *server) frames(w http.ResponseWriter, r *http.Request, who auth.Identity, wants parseFunc) error {
	if !acceptsFrames(r) {
		return errUpgradeRequired
	}
	want, err := wants(r, who)
	if err != nil {
		return s.peerError(w, err)
	}
	serve, done, err := s.openFirst(r, who, want)
	if err != nil {
		return s.peerError(w, err)
	}
	defer done()
	s.outputHeaders(w, want)
	conn, err := s.upgrade(w, r, who)
	if err != nil {
		return err
	}
	serve(conn)
	return nil
}

// peerError marks a response to another controller if err means that the other one should retry
// instead of returning it to its client.
func (s *server) peerError(w http.ResponseWriter, err error) error {
	again, unknown := retryable(err)
	switch {
	case !again || !s.internal:
		return err
	case unknown:
		w.Header().Set(peer.HeaderRefused, peer.RefusedUnknown)
		return errOutcomeUnknown
	}
	w.Header().Set(peer.HeaderRefused, peer.RefusedNotLeader)
	return errNoLeader
}

// openRemote opens the same stream on the leader, under the complete job ID. The connection ends
// with life. ctx limits only the opening.
func (s *server) openRemote(ctx, life context.Context, leader Leader, who auth.Identity, want output) (io.ReadWriteCloser, error) {
	route, query := "/stream?", url.Values{"offset": {strconv.FormatInt(want.offset, 10)}, "follow": {strconv.FormatBool(want.follow)},
		"until": {strconv.FormatInt(want.until, 10)}, "skip_redrawn": {strconv.FormatBool(want.skip)}}
	if want.attach != nil {
		route = "/attach?"
		want.addAttach(query)
	}
	if want.served != nil {
		route, query = "/served?", want.query
	}
	path := "/v1/jobs/" + want.job.ID() + route
	if want.served != nil && want.served.Unfetched {
		path = "/v1/hosts/" + url.PathEscape(want.served.Part.Host) + "/unfetched/files?"
	}
	opening, cancel := context.WithCancel(life)
	unwatch := context.AfterFunc(ctx, cancel)
	deadline, fixed := ctx.Deadline()
	if !fixed {
		deadline = time.Now().Add(requestDeadline)
	}
	out, err := peer.ForwardRequest(opening, http.MethodGet, path+query.Encode(), who, nil, deadline)
	if err != nil {
		return nil, err
	}
	out.Header.Set("Connection", "Upgrade")
	out.Header.Set("Upgrade", relay.UpgradeProtocol)
	resp, err := s.backend.Forward(leader.ID).RoundTrip(out)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(life, func() { resp.Body.Close() })
	if !unwatch() {
		return nil, context.Cause(ctx)
	}
	if err := peer.RefusedBy(resp); err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return resp.Body.(io.ReadWriteCloser), nil // net/http guarantees it for this status
	}
	var refused wire.Error
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxForwardedAnswer)).Decode(&refused); err != nil {
		return nil, err
	}
	return nil, forwardedRefusal(resp.StatusCode, refused.Code, refused.Message, refused.Steps)
}

// copyLogs writes the output of a job and marks missing parts.
func (s *server) copyLogs(w http.ResponseWriter, r *http.Request, dial relay.DialFunc, want output) error {
	text := &relay.Text{W: newLogWriter(w)}
	if want.times {
		text.Zone = time.UTC
	}
	_, end, err := relay.Follow(r.Context(), dial, want.offset, text, relay.FollowOptions{})
	if err != nil || end.Complete || !end.Unread && !want.follow && !want.job.State.Terminal() {
		return err // complete, or all that existed at the time of the request
	}
	job := s.latest(r.Context(), want.job)
	amount := "an unknown number of bytes"
	switch {
	case !job.OutputKnown:
	case uint64(end.Length) < job.OutputLength:
		amount = fmt.Sprintf("%d bytes", job.OutputLength-uint64(end.Length))
	case job.LostAttempt() == 0:
		return nil // a gap has reported the missing part
	}
	return text.Missing(amount, cmp.Or(end.Reason, "the host does not have them"))
}

// latest returns the current row of a job on this controller.
func (s *server) latest(ctx context.Context, job *model.Job) *model.Job {
	if v, err := s.viewOnce(ctx, ReadOptions{Stale: true}); err == nil {
		if row := v.Job(job.Number); row != nil {
			return row
		}
	}
	return job
}

// logWriter writes plain bytes as they arrive, with a deadline for each write. A reader that accepts
// nothing for that long is disconnected and can resume at its offset.
type logWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func newLogWriter(w http.ResponseWriter) *logWriter {
	return &logWriter{w: w, control: http.NewResponseController(w)}
}

// Write writes and flushes p within readerTimeout.
func (l *logWriter) Write(p []byte) (int, error) {
	_ = l.control.SetWriteDeadline(time.Now().Add(readerTimeout))
	n, err := l.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, l.control.Flush()
}

// unbuffered sets the headers that stop proxies from buffering a streamed response.
func unbuffered(w http.ResponseWriter) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
}

// boundedSource is the source for a read without follow. It ends if the rest of the output does not
// arrive in time.
type boundedSource struct {
	relay.Source
	next  int64
	until int64 // where to end, or 0
	job   *model.Job
}

// Next returns the next record, or an incomplete End after outputTimeout. Do not call it again
// after that.
func (p *boundedSource) Next(ctx context.Context) (relay.Record, error) {
	if p.until > 0 && p.next >= p.until {
		return relay.End{Length: p.next, StreamEnd: wire.StreamEnd{Reason: "the request ends here"}}, nil
	}
	within, cancel := context.WithTimeout(ctx, outputTimeout)
	defer cancel()
	record, err := p.Source.Next(within)
	if err != nil && ctx.Err() == nil && within.Err() != nil {
		return relay.End{Length: p.next, StreamEnd: wire.StreamEnd{
			State:  p.job.State.String(),
			Reason: "the host of the job is not responding; try again later",
			Unread: true,
		}}, nil
	}
	switch r := record.(type) {
	case relay.Data:
		if p.until > 0 {
			r.Bytes = r.Bytes[:min(int64(len(r.Bytes)), p.until-r.Offset)]
			record = r
		}
		p.next = max(p.next, r.Offset+int64(len(r.Bytes)))
	case relay.Gap:
		if p.until > 0 {
			r.To = min(r.To, p.until)
			record = r
		}
		p.next = max(p.next, r.To)
	}
	return record, err
}

// source opens the output on this controller, which is the leader or has a copy.
func (s *server) source(ctx context.Context, want output) (relay.Source, error) {
	source, err := s.backend.Output(ctx, want.job, want.offset, want.follow)
	if err != nil || want.follow {
		return source, err
	}
	source = &boundedSource{Source: source, next: want.offset, until: want.until, job: want.job}
	if want.skip {
		source = relay.SkipRedrawn(source, s.backend.Copied(want.job))
	}
	return source, nil
}

func (s *server) outputHeaders(w http.ResponseWriter, want output) {
	w.Header().Set(wire.HeaderIndex, strconv.FormatUint(want.index, 10))
	w.Header().Set(wire.HeaderLeader, s.backend.Leader().ID)
	w.Header().Set(wire.HeaderLogOffset, strconv.FormatInt(want.offset, 10))
}

// resumeWithin is how long a response of plain bytes waits for the next leader, because its client
// cannot resume. It is the same as in rc.
const resumeWithin = 5 * time.Minute

// plainFunc writes the body of a response from streams that dial opens at any offset. The header
// was already sent.
type plainFunc func(w http.ResponseWriter, r *http.Request, dial relay.DialFunc, want output) error

// plain responds with the stream of a job as plain bytes. If the leader is lost, it continues with
// the next one at the same offset.
func (s *server) plain(w http.ResponseWriter, r *http.Request, who auth.Identity, wants parseFunc, write plainFunc) error {
	want, err := wants(r, who)
	if err != nil {
		return err
	}
	serve, done, err := s.openFirst(r, who, want)
	if err != nil {
		return err
	}
	first := piped(serve, done)
	defer func() {
		if first != nil {
			first.Close()
		}
	}()
	lost := time.Time{} // start of the time without a stream
	dial := func(ctx context.Context, offset int64) (relay.Conn, error) {
		if conn := first; conn != nil {
			first = nil
			return conn, nil
		}
		if lost.IsZero() {
			lost = time.Now()
		}
		want.offset = offset
		serve, done, err := s.reopen(ctx, r, who, want)
		if err == nil {
			lost = time.Time{}
			return piped(serve, done), nil
		}
		refused, ok := errors.AsType[*refusal](err)
		if ok && refused.status != http.StatusServiceUnavailable || s.backend.Halted() != "" || time.Since(lost) > resumeWithin {
			err = relay.Permanent(err)
		}
		return nil, err
	}
	s.outputHeaders(w, want)
	unbuffered(w)
	if want.attach != nil {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Connection", "close")                // it may end before its body was read
		_ = http.NewResponseController(w).EnableFullDuplex() // HTTP/1.1 only; otherwise the body is read first
	} else {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}
	w.WriteHeader(http.StatusOK)
	if _, err := newLogWriter(w).Write(nil); err != nil { // the client sees at once that the response has started
		return err
	}
	err = write(w, r, dial, want)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerDeadline)) // the end of the body is not written yet
	return err
}

// piped returns the near end of a pipe. A goroutine serves the far end.
func piped(serve func(net.Conn), done func()) net.Conn {
	near, far := net.Pipe() // because the connection to the leader has no deadlines
	var serving sync.WaitGroup
	serving.Go(func() {
		defer done()
		serve(far)
	})
	return &servedConn{Conn: near, end: serving.Wait}
}

// openFirst is open with retries until there is a leader, for at most requestDeadline.
func (s *server) openFirst(r *http.Request, who auth.Identity, want output) (serve func(net.Conn), done func(), err error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
	defer cancel()
	for {
		serve, done, err = s.open(ctx, r, who, want)
		_, refused := errors.AsType[*refusal](err)
		switch {
		case err == nil, refused, s.internal:
			return serve, done, err
		case !pause(ctx):
			s.Logger.Debug("output request timed out", "path", r.URL.Path, "err", err)
			return nil, nil, s.noLeader(ctx)
		}
	}
}

// reopen is open, but without a leader it waits for one until ctx ends. The pauses of relay.Follow
// would grow during an election.
func (s *server) reopen(ctx context.Context, r *http.Request, who auth.Identity, want output) (serve func(net.Conn), done func(), err error) {
	for {
		leader := s.backend.Leader()
		serve, done, err = s.open(ctx, r, who, want)
		if leader.ID != "" || !errors.Is(err, raftnode.ErrNotLeader) {
			return serve, done, err
		}
		select {
		case <-leader.Changed:
		case <-ctx.Done():
			return nil, nil, err
		}
	}
}

// open opens the stream of a job on the current leader or from the local copy. serve sends it to a
// connection, until that is closed or the request or the leadership ends. Call done after that, or
// instead. ctx limits only the opening. After an error that is not a refusal, a retry may succeed.
func (s *server) open(ctx context.Context, r *http.Request, who auth.Identity, want output) (serve func(net.Conn), done func(), err error) {
	if err := s.ifHalted(); err != nil && !s.internal {
		return nil, nil, err
	}
	leader := s.backend.Leader()
	if !leader.Self && want.attach == nil && want.job.State.Terminal() {
		// A local copy avoids a request to the leader.
		source, err := s.source(r.Context(), want)
		if !errors.Is(err, raftnode.ErrNotLeader) {
			return sends(r.Context(), source, want), func() {}, err
		}
	}
	life, done := whileLeader(r.Context(), leader, &relay.MovedError{})
	switch {
	case leader.Self && want.served != nil:
		serve, err = s.openServed(life, want)
	case leader.Self && want.attach == nil:
		var source relay.Source
		source, err = s.sourceFor(life, who, want)
		serve = sends(life, source, want)
	case leader.Self:
		serve, err = s.openAttach(life, who, want)
	case leader.ID == "" || leader.ID == s.NodeID || s.internal:
		err = raftnode.ErrNotLeader
	default:
		var far io.ReadWriteCloser
		far, err = s.openRemote(ctx, life, leader, who, want)
		serve = func(conn net.Conn) { splice(life, conn, far) }
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	return serve, done, nil
}

// sends returns the function that sends a source to a connection.
func sends(ctx context.Context, source relay.Source, want output) func(net.Conn) {
	return func(conn net.Conn) {
		_ = relay.Send(ctx, conn, want.offset, source, relay.SendOptions{Input: ignoreInput})
	}
}

func ignoreInput(wire.Frame) error { return nil }

const (
	// spliceTimeout limits the silence of the leader in a stream that this controller forwards. The
	// leader sends a keepalive every 2 s and the client reconnects after 5 s, so this only releases
	// resources.
	spliceTimeout = 10 * time.Second

	// clientTimeout limits the silence of a client. As in relay, each byte from it extends the
	// deadline of a blocked write.
	clientTimeout = 30 * time.Second

	// passBuffer is the size of a copy buffer, in bytes.
	passBuffer = 64 << 10
)

// markHijacked records that the handler has taken over the connection.
func markHijacked(w http.ResponseWriter) {
	if a, ok := w.(*trackedWriter); ok {
		a.started = true
	}
}

// splice copies in both directions until one end closes, fails or is silent for too long, or ctx
// ends. When it returns, both ends are closed and its goroutine has ended.
func splice(ctx context.Context, near net.Conn, far io.ReadWriteCloser) {
	var once sync.Once
	shut := func() {
		once.Do(func() {
			near.Close()
			far.Close()
		})
	}
	unwatch := context.AfterFunc(ctx, shut)
	silent := time.AfterFunc(spliceTimeout, shut)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer shut()
		buf := make([]byte, 4<<10) // acks, keepalives and typed input
		for {
			_ = near.SetReadDeadline(time.Now().Add(clientTimeout))
			n, err := near.Read(buf)
			if n > 0 {
				_ = near.SetWriteDeadline(time.Now().Add(clientTimeout))
				if _, err := far.Write(buf[:n]); err != nil {
					return
				}
			}
			if n == len(buf) && n < wire.MaxFramePayload { // the client sends bulk data
				buf = make([]byte, 4*n)
			}
			if err != nil {
				return
			}
		}
	}()
	buf := make([]byte, passBuffer)
	for {
		silent.Reset(spliceTimeout)
		n, err := far.Read(buf)
		silent.Stop() // a slow client must not count as silence of the leader
		if n > 0 {
			_ = near.SetWriteDeadline(time.Now().Add(clientTimeout))
			if _, err := near.Write(buf[:n]); err != nil {
				break
			}
		}
		if err != nil {
			break
		}
	}
	shut()
	unwatch()
	<-ended
}
