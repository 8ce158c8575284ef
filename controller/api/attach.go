package api

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/peer"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// hostTimeout is how long a request waits for a host without a session before the client gets an
// error. After a failover, agents reconnect within this time.
const hostTimeout = 3 * time.Second

// attach connects a client to the terminal or pipe of a job, in frames in both directions: the
// output from any offset on and, for one writer, the input.
func (s *server) attach(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.frames(w, r, who, s.parseAttach)
}

// addAttach adds the parameters of an attached stream to the request to the leader.
func (o output) addAttach(q url.Values) {
	q.Set("writer", strconv.FormatUint(o.attach.Writer, 10))
	q.Set("take_over", strconv.FormatBool(o.attach.TakeOver))
	q.Set("if_free", strconv.FormatBool(o.attach.IfFree))
	q.Set("input_only", strconv.FormatBool(o.attach.InputOnly))
	q.Set("window", strconv.FormatUint(uint64(o.attach.Window), 10))
	q.Set("submitter", o.submitter)
}

func (s *server) parseAttach(r *http.Request, who auth.Identity) (output, error) {
	q := queryOf(r)
	offset, window := q.int("offset", 0, math.MaxInt64, 0), q.int("window", 0, math.MaxUint32, 0)
	open := wire.StreamOpen{TakeOver: q.bool("take_over", false), IfFree: q.bool("if_free", false),
		InputOnly: q.bool("input_only", false), Window: uint32(window)}
	if text := q.Get("writer"); text != "" {
		var err error
		if open.Writer, err = strconv.ParseUint(text, 10, 64); err != nil || open.TakeOver && open.Writer > 0 {
			return output{}, badRequest("invalid writer; use the number that an earlier connection received, or take_over=true without writer to get one")
		}
	}
	if q.err != nil {
		return output{}, q.err
	}
	v, job, err := s.viewJob(r)
	if err != nil {
		return output{}, err
	}
	want, err := attachTo(v, job, who, q.Get("submitter"), open)
	if lease := q.Get("lease"); err == nil && lease != "" && (lease != model.LeaseID(job.Lease) || job.State == model.JobQueued) {
		err = refuse(wire.CodeNotFound, "this attempt of %s has ended; attach with its current lease", job.ID()).with(steps.ShowJob(job.ID()))
	}
	if err == nil && job.State == model.JobQueued {
		err = refuse(wire.CodeNotPlaced, "%s is queued; attach once it is placed", job.ID())
	}
	want.offset = offset
	return want, err
}

// attachTo returns the request for an attached stream. See checkStream for who can use it.
func attachTo(v *view, job *model.Job, who auth.Identity, submitter string, open wire.StreamOpen) (output, error) {
	writes := open.TakeOver || open.Writer > 0
	if err := v.checkStream(who, job, submitter, writes); err != nil {
		return output{}, err
	}
	switch {
	case job.Screen != "" && writes && open.InputOnly:
	case job.Stdio == model.StdioLogs:
		return output{}, refuse(wire.CodeNotAttachable, "%s has neither a terminal nor a pipe", job.ID()).
			with(suggest.RC("Read its output", "logs", job.ID()))
	case !writes:
		open.IfFree, open.InputOnly, open.Window = false, false, 0
	}
	open.Job, open.Follow, open.Attach = job.ID(), true, job.OwnedBy(who.Scope, submitterOf(who, submitter))
	return output{job: job, follow: true, index: v.Index(), submitter: submitter, attach: &open}, nil
}

// openAttach opens the stream from the agent, on the leader, and returns the function that connects
// a client to it. If a job has ended and its host cannot send more, the client gets the end of the
// stream.
func (s *server) openAttach(ctx context.Context, who auth.Identity, want output) (func(net.Conn), error) {
	far, err := s.waitAttach(ctx, want)
	job := s.latest(ctx, want.job)
	if err == nil && withdrawn(job, want.job.Lease) {
		far.Close()
		err = ErrHostAway
	}
	if err == nil {
		context.AfterFunc(ctx, func() { far.Close() })
		return func(conn net.Conn) { splice(ctx, conn, s.privateAtFirstKey(ctx, who, job, far)) }, nil
	}
	if refused, ok := errors.AsType[*wire.StreamError](err); ok {
		return nil, &refusal{status: http.StatusBadRequest, code: refused.Code, message: refused.Message}
	}
	if !errors.Is(err, ErrHostAway) {
		return nil, err
	}
	more := job.OutputKnown && uint64(want.offset) < job.OutputLength && !s.hostLost(ctx, job.Host)
	if job.State.Terminal() && !more {
		return sends(ctx, hostLostSource(job, want), want), nil
	}
	return nil, refuse(wire.CodeNotReady,
		"host %s of %s is not connected to the leader; try again, the job is not affected", want.job.Host, want.job.ID()).with(steps.ListHosts)
}

// withdrawn reports whether a job has returned to the queue since it had this lease, or was ended
// before its host reported it. That happens while the host is not connected. The host would wait for
// an order that never arrives.
func withdrawn(job *model.Job, lease uint64) bool {
	return job.Lease != lease || job.State == model.JobKilled && job.StartedAtMS == 0 && !job.OutputKnown
}

// hostLost reports whether a host is marked as lost. Until then, it may return with the rest of a stream.
func (s *server) hostLost(ctx context.Context, host string) bool {
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil {
		return false
	}
	agent := v.Agent(host)
	return agent == nil || agent.WrittenOff
}

// waitAttach opens the stream and waits up to hostTimeout for the host.
func (s *server) waitAttach(ctx context.Context, want output) (io.ReadWriteCloser, error) {
	if want.job.Host == "" { // it ended before it was placed
		return nil, ErrHostAway
	}
	within, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	for {
		conn, err := s.backend.Attach(within, want.job, want.offset, *want.attach)
		if err == nil {
			return conn, nil
		}
		if !errors.Is(err, ErrHostAway) || !pause(within) {
			return nil, err
		}
	}
}

// hostLostSource returns the end of the stream of a job that has ended and whose host is gone, with
// the last part of its output.
func hostLostSource(job *model.Job, want output) relay.Source {
	end := wire.StreamEnd{State: job.State.String(), Reason: "host " + want.job.Host + " is not connected"}
	if job.Host == "" || job.OutputKnown && uint64(want.offset) == job.OutputLength {
		end.Complete, end.Reason = true, ""
	}
	return endOnly{relay.End{Length: want.offset, StreamEnd: end}}
}

// endOnly is a source that contains only an End.
type endOnly struct{ end relay.End }

// Next returns the End.
func (e endOnly) Next(context.Context) (relay.Record, error) { return e.end, nil }

// The ancestor's routes for a terminal or a pipe: one request for each direction, which clients
// cannot resume. Both use the attach stream, on any controller.

// maxKeyLine limits one line of terminal input, in bytes.
const maxKeyLine = 1 << 20

// errOutputMissing ends a response of plain bytes when a part of the output is missing.
var errOutputMissing = errors.New("output missing")

func (s *server) ttyOut(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.serveTTY(w, r, who, wire.StreamOpen{}, s.copyOut)
}

func (s *server) ttyIn(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.serveTTY(w, r, who, wire.StreamOpen{TakeOver: true, InputOnly: true, Window: wire.MaxInputWindow}, s.copyIn)
}

func (s *server) serveTTY(w http.ResponseWriter, r *http.Request, who auth.Identity, open wire.StreamOpen, write plainFunc) error {
	wants := func(r *http.Request, who auth.Identity) (output, error) { return s.parseTTY(r, who, open) }
	return s.plain(w, r, who, wants, write)
}

// parseTTY waits until the job is placed, because clients of the ancestor connect as soon as it has
// an ID. They send no submitter, so the token alone decides who owns the job.
func (s *server) parseTTY(r *http.Request, who auth.Identity, open wire.StreamOpen) (output, error) {
	for {
		v, job, err := s.viewJob(r)
		if err != nil {
			return output{}, err
		}
		want, err := attachTo(v, job, who, "", open)
		if err != nil || job.State != model.JobQueued {
			return want, err
		}
		ctx, cancel := context.WithTimeout(r.Context(), defaultWait)
		s.await(ctx, interest{job: job.Number}, eventlog.After(v.Index()))
		cancel()
		if err := r.Context().Err(); err != nil {
			return output{}, err
		}
	}
}

// copyOut writes the stdout of the job. Its stderr would damage data such as an archive; the attach
// route has both.
func (s *server) copyOut(w http.ResponseWriter, r *http.Request, dial relay.DialFunc, _ output) error {
	out := newLogWriter(w)
	_, end, err := relay.Follow(r.Context(), dial, 0, relay.SinkFunc(func(_ context.Context, record relay.Record) error {
		switch record := record.(type) {
		case relay.Gap:
			return errOutputMissing
		case relay.Data:
			if record.Stream == wire.StreamStderr {
				return nil
			}
			_, err := out.Write(record.Bytes)
			return err
		}
		return nil
	}), relay.FollowOptions{})
	if err == nil && !end.Complete {
		err = fmt.Errorf("%w: %s", errOutputMissing, end.Reason)
	}
	return err // aborts the response, so that the client does not take it for complete
}

// copyIn sends the body to the job. It keeps the data until the host of the job has acknowledged
// it, so that input continues with the next leader. The response ends when a terminal has received
// all of it, or when the job of a pipe ends.
func (s *server) copyIn(w http.ResponseWriter, r *http.Request, dial relay.DialFunc, want output) error {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // the body lasts as long as the job
	ctx, cancel := context.WithCancelCause(r.Context())
	var in *relay.Input
	options := relay.InputOptions{In: bodyInput(r.Body), TakenOver: func() { cancel(errInputTaken) }}
	if want.job.Stdio == model.StdioTTY {
		options.In = keyInput(r.Body, func(size wire.StreamResize) { in.Resize(size) })
		options.Sent = func() { cancel(errInputSent) }
	}
	in = relay.NewInput(options)
	var sending sync.WaitGroup
	sending.Go(func() { in.Send(ctx) })
	sending.Go(func() { _ = in.Read(ctx) })
	lost := time.Now()
	_, _, err := relay.Follow(ctx, func(ctx context.Context, offset int64) (relay.Conn, error) {
		want.attach.Writer, _ = in.Writer()
		want.attach.TakeOver = want.attach.Writer == 0
		conn, err := dial(ctx, offset)
		if err == nil {
			in.SetLink(conn, time.Since(lost))
		}
		return conn, err
	}, 0, relay.SinkFunc(func(context.Context, relay.Record) error { return nil }), relay.FollowOptions{
		Input: in.HandleFrame,
		Notice: func(n relay.Notice) {
			if !n.Resumed {
				lost = time.Now()
			}
		},
	})
	cancel(nil)
	_ = control.SetReadDeadline(time.Unix(1, 0)) // ends a read of the body
	sending.Wait()
	switch {
	case errors.Is(err, errInputSent):
		return nil
	case err == nil && in.Missing():
		return errInputLost
	}
	return err // aborts the response, so that the client does not take the input for sent
}

// Reasons why a request that sends input ends before its job.
var (
	errInputSent  = errors.New("all input has been sent")
	errInputTaken = errors.New("another client has taken over the input")
	errInputLost  = errors.New("the host closed the input after a long loss of contact")
)

// bodyInput reads a body unchanged. An error also ends the input: no client can continue it, and
// the process would wait forever.
func bodyInput(body io.Reader) func(context.Context, []byte) (int, error) {
	return func(_ context.Context, p []byte) (int, error) {
		n, err := body.Read(p)
		if err != nil {
			err = io.EOF
		}
		return n, err
	}
}

// keyInput reads a body of JSON lines. Invalid JSON ends the input. Lines of an unknown type are
// ignored.
func keyInput(body io.Reader, resize func(wire.StreamResize)) func(context.Context, []byte) (int, error) {
	lines := bufio.NewScanner(body)
	lines.Buffer(make([]byte, 0, passBuffer), maxKeyLine)
	var typed []byte
	return func(_ context.Context, p []byte) (int, error) {
		for len(typed) == 0 {
			var key struct {
				Type  string `json:"t"`
				Bytes []byte `json:"b"`
				Rows  uint16 `json:"rows"`
				Cols  uint16 `json:"cols"`
			}
			if !lines.Scan() || len(lines.Bytes()) > 0 && json.Unmarshal(lines.Bytes(), &key) != nil {
				return 0, io.EOF
			}
			switch key.Type {
			case "d":
				typed = key.Bytes
			case "r":
				resize(wire.StreamResize{Rows: key.Rows, Cols: key.Cols})
			}
		}
		n := copy(p, typed)
		typed = typed[n:]
		return n, nil
	}
}

// Streams contains the streams of clients behind a proxy that drops the Upgrade header, as nginx
// does by default. Frames to the client are the body of a response. Frames from the client arrive
// in separate requests to the route of the stream. Both handlers of a controller share one value.
// The zero value is ready to use.
type Streams struct {
	mu   sync.Mutex
	byID map[string]*bodyStream // guarded by mu
}

// bodyStream is one such stream.
type bodyStream struct {
	scope string   // of the token that opened it
	conn  net.Conn // data written here is read as frames from the client

	mu   sync.Mutex // held while a request is delivered
	next int64      // guarded by mu; the number of bytes delivered
}

// upgrade returns the connection of a client that requested frames. After an error, nothing was
// written unless the connection was lost.
func (s *server) upgrade(w http.ResponseWriter, r *http.Request, who auth.Identity) (net.Conn, error) {
	conn, err := relay.Upgrade(w, r)
	if !errors.Is(err, relay.ErrUpgradeRequired) {
		markHijacked(w)
		return conn, err
	}
	if r.Header.Get("Accept") != wire.StreamMediaType {
		return nil, errUpgradeRequired
	}
	return s.streamInBody(w, r, who)
}

// servedConn is one end of a pipe. A goroutine serves the other end.
type servedConn struct {
	net.Conn
	end func() // waits for the goroutine of the other end
}

// Close closes the connection and waits for the other end.
func (c *servedConn) Close() error {
	err := c.Conn.Close()
	c.end()
	return err
}

func (s *server) streamInBody(w http.ResponseWriter, r *http.Request, who auth.Identity) (net.Conn, error) {
	near, far := net.Pipe()
	id := s.NodeID + "." + rand.Text()
	s.Streams.set(id, &bodyStream{scope: auth.OwnScope(who), conn: far})
	w.Header().Set("Content-Type", wire.StreamMediaType)
	w.Header().Set(wire.HeaderStream, id)
	unbuffered(w)
	w.WriteHeader(http.StatusOK)
	out := newLogWriter(w)
	var writing sync.WaitGroup
	writing.Go(func() {
		defer far.Close()
		_, _ = io.Copy(out, far)
	})
	gone := context.AfterFunc(r.Context(), func() { far.Close() })
	return &servedConn{Conn: near, end: sync.OnceFunc(func() {
		gone()
		s.Streams.set(id, nil)
		_ = out.control.SetWriteDeadline(time.Unix(1, 0)) // frees a blocked write
		writing.Wait()
	})}, nil
}

func (s *Streams) set(id string, stream *bodyStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[string]*bodyStream{}
	}
	if stream == nil {
		delete(s.byID, id)
		return
	}
	s.byID[id] = stream
}

// deliver writes frames from the client to the stream; at is their offset in all bytes that the
// client sends. After an error, the stream has ended.
func (s *Streams) deliver(id, scope string, at int64, frames []byte) error {
	s.mu.Lock()
	stream := s.byID[id]
	s.mu.Unlock()
	if stream == nil || stream.scope != scope {
		return refuse(wire.CodeNotFound, "no such stream; open a new one at the last offset").with(steps.ListJobs)
	}
	stream.mu.Lock()
	defer stream.mu.Unlock()
	_ = stream.conn.SetWriteDeadline(time.Now().Add(clientTimeout))
	if at == stream.next {
		n, err := stream.conn.Write(frames)
		if stream.next += int64(n); err == nil {
			return nil
		}
	}
	stream.conn.Close()
	return badRequest("the stream has ended, or the offset is not the next one; open a new stream at the last offset")
}

// streamInput accepts frames from a client. A proxy may send the request to any controller; the ID
// names the one that has the stream.
func (s *server) streamInput(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	q := queryOf(r)
	at := q.int("at", 0, math.MaxInt64, 0)
	if q.err != nil {
		return q.err
	}
	frames, err := readBody(w, r, wire.MaxBody)
	if err != nil {
		return err
	}
	id := r.PathValue("id")
	node := id[:max(strings.LastIndex(id, "."), 0)]
	if node == s.NodeID || s.internal {
		if err := s.Streams.deliver(id, auth.OwnScope(who), at, frames); err != nil {
			return err
		}
		return s.send(w, reply{status: http.StatusOK})
	}
	ctx, stop := progress.Signal(w, r)
	defer stop()
	ctx, cancel := progress.WithTimeout(ctx, clientTimeout)
	defer cancel()
	gone := refuse(wire.CodeNotFound, "the controller of this stream is not reachable; open a new stream at the last offset").with(steps.ShowPeers)
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || !slices.ContainsFunc(v.Members(), func(m *model.Member) bool { return m.ID == node }) {
		return gone
	}
	deadline := time.Now().Add(clientTimeout)
	out, err := peer.ForwardRequest(ctx, http.MethodPost, r.URL.EscapedPath()+"?at="+strconv.FormatInt(at, 10), who, frames, deadline)
	if err != nil {
		return err
	}
	resp, err := progress.Ask(out, s.backend.Forward(node).RoundTrip)
	stop()
	if err != nil {
		return gone
	}
	defer resp.Body.Close()
	rep, err := readReply(resp)
	if err != nil {
		return err
	}
	return s.send(w, rep)
}
