package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"rcd/controller/api/auth"
	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/internal/ident"
	"rcd/internal/net/progress"
	"rcd/internal/text/textfile"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// call is a request that changes state. It is read completely, so that it can be retried and
// forwarded.
type call struct {
	who    auth.Identity
	method string
	path   string // escaped
	target string // the {id} in the path, or ""
	body   []byte
	// compared replaces body in the comparison of requests with the same ID, unless it is nil.
	compared []byte
	// origin replaces both for a request from which a submit is derived, unless it is nil.
	origin []byte

	// key is the Idempotency-Key of the caller, or a generated one, so that the retries of this
	// controller have one effect.
	key       string
	generated bool

	strict        bool      // see wire.HeaderStrict
	startBy       time.Time // a submitted job must not start after this time; zero: no limit
	queueSessionS int64     // see wire.HeaderQueueSession; 0: none
	submitHints   submitHints
	repeats       uint64 // see command.JobEnqueue; set by the attempt

	again *model.Repeat // see command.JobEnqueue; set by the attempt

	index uint64 // of the state that the response reflects; set by the attempt
	// warnings name the parts of the body that were ignored; set by the attempt.
	warnings []string
}

// digest returns the digest that a request ID is bound to. The same ID with another method, path or
// body is rejected.
func (c *call) digest() []byte {
	h := sha256.New()
	fmt.Fprintf(h, "%s\n%s\n", c.method, c.path)
	switch {
	case c.origin != nil:
		h.Write(c.origin)
	case c.compared != nil:
		h.Write(c.compared)
	default:
		h.Write(c.body)
	}
	return h.Sum(nil)
}

// request returns the request ID of the header. The prefix separates it from the keys in the body.
func (c *call) request() command.Request {
	return command.Request{Scope: auth.OwnScope(c.who), ID: storedRequestID("h:", c.key), Digest: c.digest(), Strict: true}
}

// attempt executes a call once on this controller, which is the leader. It returns the JSON body of
// the response, or nil.
type attempt func(ctx context.Context, c *call) (any, error)

// change returns the attempt for requests whose body is an In.
func change[In any](try func(ctx context.Context, c *call, in In) (any, error)) attempt {
	return func(ctx context.Context, c *call) (any, error) {
		var in In
		if err := c.decode(&in); err != nil {
			return nil, err
		}
		return try(ctx, c, in)
	}
}

// write returns the handler of a route that changes state. It executes the request here or on the
// leader, with retries under one request ID until there is a response or the deadline has passed.
func (s *server) write(route route) handler {
	maxBody := maxSmallBody
	if route.submits || route.large {
		maxBody = wire.MaxBody
	}
	try := func(ctx context.Context, c *call) (reply, error) {
		body, err := route.write(ctx, c)
		if err != nil {
			return reply{}, c.explained(err)
		}
		if route.request == nil {
			c.warnOfBody()
		} else {
			body, err = withWarnings(body, c.warnings)
		}
		return reply{status: route.successStatus(), body: body, index: c.index, leader: s.NodeID, warnings: c.warnings}, err
	}
	h := func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		c, err := readCall(w, r, who, maxBody)
		if err != nil {
			return err
		}
		if route.optional {
			if text, err := textfile.JSON(c.body); err == nil && len(bytes.TrimSpace(text)) == 0 {
				c.body = []byte("{}")
			}
		}
		if s.internal {
			return s.writeForwarded(w, r, c, try)
		}
		rep, err := s.retry(w, r, c, try)
		if errors.Is(err, error(errOutcomeUnknown)) {
			w.Header().Set(wire.HeaderRequestID, c.key)
			if c.generated {
				err = refuse(errOutcomeUnknown.code,
					"%s (the controller generated the key %s)", msgOutcomeUnknown, c.key).with(errOutcomeUnknown.steps...)
			}
		}
		if err != nil {
			return err
		}
		return s.send(w, rep)
	}
	if route.submits {
		// Only the number of submits is limited: a controller under load must still accept a kill
		// or a setting.
		return within(s.submits, h)
	}
	return h
}

// retry repeats a call until there is a response, its deadline has passed or r ends. An attempt that makes
// progress continues after the deadline. Only that progress is written to w.
func (s *server) retry(w http.ResponseWriter, r *http.Request, c *call, try func(context.Context, *call) (reply, error)) (reply, error) {
	life, stop := progress.Signal(w, r)
	defer stop()
	deadline := time.Now().Add(requestDeadline)
	ctx, cancel := progress.WithTimeout(life, requestDeadline)
	defer cancel()
	unknown := false // an earlier attempt may have had its effect
	for {
		if err := s.ifHalted(); err != nil {
			if unknown {
				err = errOutcomeUnknown
			}
			return reply{}, err
		}
		var rep reply
		var err error
		leader := s.backend.Leader()
		switch {
		case leader.Self:
			rep, err = try(ctx, c)
		case leader.ID != "" && leader.ID != s.NodeID:
			rep, err = s.forward(life, leader, c, deadline)
		default:
			err = raftnode.ErrNotLeader
		}
		if err == nil && unknown && rep.status == http.StatusServiceUnavailable {
			err = raftnode.ErrOverloaded // returned by the leader that received the request
		}
		if err == nil {
			return rep, nil
		}
		again, maybe := retryable(err)
		unknown = unknown || maybe
		if !again && !(unknown && errors.Is(err, raftnode.ErrOverloaded)) {
			// "Overloaded, nothing was changed" would be wrong after an attempt with an unknown
			// outcome.
			return reply{}, err
		}
		if !pause(ctx) || !time.Now().Before(deadline) {
			s.Logger.Debug("request timed out", "path", c.path, "unknown", unknown, "err", err)
			if unknown {
				return reply{}, errOutcomeUnknown
			}
			return reply{}, s.noLeader(ctx)
		}
	}
}

// writeForwarded executes the call once. If that fails, it reports to the forwarding controller
// whether the call may have had its effect.
func (s *server) writeForwarded(w http.ResponseWriter, r *http.Request, c *call, try func(context.Context, *call) (reply, error)) error {
	life, stop := progress.Signal(w, r)
	defer stop()
	ctx, cancel := peer.Deadline(r.WithContext(life), requestDeadline)
	defer cancel()
	err := error(raftnode.ErrNotLeader)
	var rep reply
	if s.backend.Leader().Self {
		rep, err = try(ctx, c)
	}
	stop()
	if err != nil {
		return s.peerError(w, err)
	}
	return s.send(w, rep)
}

// readCall reads the complete request.
func readCall(w http.ResponseWriter, r *http.Request, who auth.Identity, maxBody int) (*call, error) {
	c := &call{
		who:    who,
		method: r.Method,
		path:   r.URL.EscapedPath(),
		target: r.PathValue("id"),
		key:    r.Header.Get(wire.HeaderRequestID),
		strict: r.Header.Get(wire.HeaderStrict) != "",
	}
	const longest = command.MaxRequestID
	if len(c.key) > longest {
		return nil, badRequest("the Idempotency-Key has %d bytes; use at most %d, a UUID for example", len(c.key), longest)
	}
	if !utf8.ValidString(c.key) || !utf8.ValidString(c.target) {
		return nil, badRequest("the Idempotency-Key or the ID in the path is not UTF-8; use plain text")
	}
	if c.key == "" {
		c.key, c.generated = ident.New(), true
	}
	within, err := numberIn(r, wire.HeaderStartWithin)
	if err != nil {
		return nil, err
	}
	if r.Header.Get(wire.HeaderStartWithin) != "" {
		c.startBy = time.Now().Add(time.Duration(within) * time.Millisecond)
	}
	if c.queueSessionS, err = numberIn(r, wire.HeaderQueueSession); err != nil {
		return nil, err
	}
	if c.submitHints, err = submitHintsIn(r); err != nil {
		return nil, err
	}
	body, err := readBody(w, r, maxBody)
	if err != nil {
		return nil, err
	}
	c.body = body
	if conn, ok := r.Context().Value(connection{}).(limited); ok && (!c.startBy.IsZero() || c.queueSessionS > 0) && conn.PeerClosed() {
		// The process was stopped while the request waited in the socket, so its deadline is
		// unknown. A client that still waits will retry.
		return nil, errClientGone
	}
	return c, nil
}

// maxHeaderNumber prevents an overflow when milliseconds are converted to a duration. It is more
// than ten years.
const maxHeaderNumber = 1 << 40

// numberIn returns the integer in a header, or 0 without the header.
func numberIn(r *http.Request, name string) (int64, error) {
	text := r.Header.Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > maxHeaderNumber {
		return 0, badRequest("%s is %q; use an integer from 0", name, text)
	}
	return n, nil
}

// maxDrain is how much of an oversized body is read and discarded. Otherwise a client that is still
// sending would see a closed connection instead of the response.
const maxDrain = 16 << 20

// readBody reads a body of at most maxBody bytes, see arrivingBody. After an
// error the connection's read deadline stays set.
func readBody(w http.ResponseWriter, r *http.Request, maxBody int) ([]byte, error) {
	control := http.NewResponseController(w)
	in, stop := arrivingBody(w, r, bodyDeadline)
	body, err := io.ReadAll(io.LimitReader(in, int64(maxBody)+1))
	stop()
	if err != nil {
		return nil, badRequest("the request body is incomplete (%v); send it again", err)
	}
	if len(body) > maxBody {
		_, _ = io.CopyN(io.Discard, r.Body, maxDrain)
		return nil, refuse(wire.CodeBodyTooLarge,
			"the request body exceeds %d bytes; put large data in a file on the GPU host", maxBody)
	}
	// The deadline would end the connection while the request is served.
	_ = control.SetReadDeadline(time.Time{})
	w.Header().Del("Connection") // see ServeHTTP: the complete body was read
	return body, nil
}

// propose appends a command to the log of this controller, which is the leader, and returns the
// result if the command was accepted.
func (s *server) propose(ctx context.Context, c *call, body any) (command.Result, error) {
	return s.proposeBoth(ctx, c, c.request(), command.Request{}, body)
}

// proposeBoth is propose for a command with two request IDs.
func (s *server) proposeBoth(ctx context.Context, c *call, request, also command.Request, body any) (command.Result, error) {
	if err := s.resolveModels(ctx, body, request, also); err != nil {
		return command.Result{}, err
	}
	if enqueue, ok := body.(*command.JobEnqueue); ok && len(c.submitHints) > 0 {
		if err := s.applySubmitHints(ctx, c.submitHints, enqueue); err != nil {
			return command.Result{}, err
		}
	}
	cmd, err := command.Command{Request: request, Also: also, Caller: callerOf(c.who), Body: body}.Encode()
	switch {
	case errors.Is(err, command.ErrTooLarge):
		return command.Result{}, refuse(wire.CodeBodyTooLarge,
			"the request exceeds %d bytes; put large data in a file on the GPU host", command.MaxCommandBytes)
	case errors.Is(err, command.ErrUnencodable):
		return command.Result{}, badRequest("the request contains a list with more than %d or a map with more than %d elements, or text that is not UTF-8; put large data in a file on the GPU host",
			codec.MaxArrayElements, codec.MaxMapPairs)
	case err != nil:
		return command.Result{}, badRequest("the request cannot be encoded: %v", err)
	}
	if err := checkNoJobToken(cmd); err != nil {
		return command.Result{}, err
	}
	result, index, err := s.backend.Propose(ctx, cmd)
	if err != nil {
		return result, err
	}
	if result.Code == command.StaleEpoch {
		return result, errStaleEpoch
	}
	if refused := rejected(result); refused != nil {
		return result, refused
	}
	c.index = index
	return result, nil
}

// forwardGrace is how much longer a follower waits than the leader has time to respond. A late "not
// changed" is better than an unknown outcome.
const forwardGrace = 250 * time.Millisecond

// forward sends a request to the leader and returns its response, also a refusal. It stops as soon
// as the leader changes.
func (s *server) forward(ctx context.Context, leader Leader, c *call, deadline time.Time) (reply, error) {
	ctx, cancel := progress.WithTimeout(ctx, time.Until(deadline)+forwardGrace)
	defer cancel()
	ctx, done := whileLeader(ctx, leader, raftnode.ErrOutcomeUnknown)
	defer done()
	r, err := peer.ForwardRequest(ctx, c.method, c.path, c.who, c.body, deadline)
	if err != nil {
		return reply{}, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(wire.HeaderRequestID, c.key)
	if c.strict {
		r.Header.Set(wire.HeaderStrict, "1")
	}
	if !c.startBy.IsZero() {
		r.Header.Set(wire.HeaderStartWithin, strconv.FormatInt(max(time.Until(c.startBy).Milliseconds(), 0), 10))
	}
	if c.queueSessionS > 0 {
		r.Header.Set(wire.HeaderQueueSession, strconv.FormatInt(c.queueSessionS, 10))
	}
	for name, value := range c.submitHints {
		r.Header.Set(name, value)
	}
	resp, err := progress.Ask(r, s.backend.Forward(leader.ID).RoundTrip)
	if err != nil {
		return reply{}, err
	}
	defer resp.Body.Close()
	if err := peer.RefusedBy(resp); err != nil {
		return reply{}, err
	}
	return readReply(resp)
}

// maxForwardedAnswer limits a forwarded response, in bytes. The largest is a page of results.
const maxForwardedAnswer = wire.MaxJobResults

// readReply reads a complete response of another controller.
func readReply(resp *http.Response) (reply, error) {
	// A page of results has megabytes, which a growing buffer would copy several times.
	body := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), maxForwardedAnswer)+bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(resp.Body, maxForwardedAnswer+1))
	raw := body.Bytes()
	if err == nil && len(raw) > maxForwardedAnswer {
		err = fmt.Errorf("it exceeds %d bytes", maxForwardedAnswer)
	}
	if err != nil {
		return reply{}, fmt.Errorf("read response of the other controller: %w", err)
	}
	index, _ := strconv.ParseUint(resp.Header.Get(wire.HeaderIndex), 10, 64)
	return reply{
		status:      resp.StatusCode,
		contentType: resp.Header.Get("Content-Type"),
		raw:         raw,
		index:       index,
		leader:      resp.Header.Get(wire.HeaderLeader),
		warnings:    resp.Header.Values(wire.HeaderWarning),
	}, nil
}
