package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"rcd/controller/api/auth"
	"rcd/controller/api/peer"
	"rcd/internal/clock"
	"rcd/internal/fair"
	"rcd/internal/net/compress"
	"rcd/internal/net/dial"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// Limits of the API. Requests above a limit are rejected as overloaded. Callers share the limits
// of concurrent requests by the rule of package fair.
const (
	// requestDeadline limits a request that needs a leader. A failover takes 10 ms to 2 s, so most
	// requests succeed in spite of one.
	requestDeadline = 5 * time.Second

	// retryPause is the minimum time between two attempts of a request. A new leader rejects
	// requests until its epoch has begun.
	retryPause = 5 * time.Millisecond

	// headerDeadline limits the time to read the headers of a request.
	headerDeadline = 10 * time.Second

	// bodyDeadline limits the time to read the body of a request; after authentication, each bodyPiece.
	bodyDeadline = 10 * time.Second

	// answerDeadline limits each write of a response, as in the ancestor.
	answerDeadline = 10 * time.Second

	// readerTimeout limits each write of output. The kernel buffers megabytes, so a slow reader may
	// need much longer than answerDeadline until the next write succeeds.
	readerTimeout = time.Minute

	// maxSubmits limits concurrent submits, because their bodies (up to 1 MiB) are in memory.
	maxSubmits = 512

	// maxSmallBody limits the bodies of all other changes, in bytes.
	maxSmallBody = 64 << 10

	// maxReaders limits open log and stream requests. Each needs up to 1 MiB for its relay window.
	maxReaders = 4096
)

// Config describes this controller.
type Config struct {
	NodeID   string
	Instance string       // UUID of this process, new at each start
	Version  string       // of this program, for wire.HeaderVersion
	Access   *auth.Access // the same value for New and NewInternal
	Logger   *slog.Logger
	// EventsTokenInURL reports whether readers of events can send their token as ?token=. The
	// EventSource of browsers cannot set headers. nil means false, because URLs are stored in logs and
	// histories. It is called for each request.
	EventsTokenInURL func() bool
	// Streams is the same value for New and NewInternal.
	Streams *Streams
	// Reads limits concurrent reads. Pass the same value to New and NewInternal, so that both
	// handlers share the limits. If it is nil, each handler has its own.
	Reads *Reads
	// MaxConnections is the connection limit of the listener, 0 without a limit. Long requests use
	// at most three quarters of it, uploads an eighth, and requests that wait for a new leader a
	// sixteenth, so that a kill is always possible.
	MaxConnections int
	// Gateway serves the paths below wire.ServicePrefix; nil: they do not exist.
	Gateway *Gateway
	// TieBreaker reports whether this controller has lead: false; nil means false. It is called for each request.
	TieBreaker func() bool
	// Addresses returns those of all controllers, for wire.HeaderControllers; it may be nil. It is
	// called for each request, and must not block.
	Addresses func() []string
	// OwnMachine reports whether a host is the machine of this controller; nil means that none is.
	OwnMachine func(*model.Agent) bool
	// Journal has the entries that are older than the Raft log; nil: there are none.
	Journal *Journal

	// Issuers contacts the providers of OpenID Connect. If it is nil, sign-ins are refused.
	Issuers Issuers
}

func (c *Config) isTieBreaker() bool { return c.TieBreaker != nil && c.TieBreaker() }

// New returns the handler of the /v1 API for clients. It needs no cleanup. Requests end with their
// contexts.
func New(config Config, backend Backend) http.Handler {
	s := newServer(config, backend)
	s.register()
	return s
}

// NewInternal returns the handler for other controllers. Serve it only on the authenticated forward
// channel. It provides the routes that a follower forwards, with the identity that the follower
// sends, and the requests of Internal. It never forwards requests and never waits for a leader,
// because the controller that received the request does both.
func NewInternal(config Config, backend Backend, internal peer.Internal) http.Handler {
	s := newServer(config, backend)
	s.internal = true
	s.register()
	peer.Register(peerServer{s}, internal, s.NodeID, s.Logger)
	return s
}

type server struct {
	Config
	backend  Backend
	internal bool
	mux      *http.ServeMux
	// openapiText returns the OpenAPI document, which the first call generates.
	openapiText func() []byte

	submits *fair.Slots // one slot for each submit
	uploads *fair.Slots // one slot for each request that stores a bundle
	readers *fair.Slots // one slot for each log or stream
	waiters *fair.Slots // one slot for each read that waits for a change

	leaderWaiters *fair.Slots // one slot for each request that waits for a new leader

	receiptPages, deletionPages, killPages proposalSlots
	comparisons                            chan struct{} // one slot for each call of storedMatchesReceipt that reads

	forecasts forecasts
	readiness readiness
	downloads compress.Link // of objects, by all clients

	peerProbes singleflight.Group // see cannotVerify and sharedPeers
}

func newServer(config Config, backend Backend) *server {
	if config.Reads == nil {
		config.Reads = NewReads()
	}
	slots := func(limit int) *fair.Slots { return fair.NewSlots(limit, config.MaxConnections/4) }
	s := &server{
		Config:    config,
		backend:   backend,
		mux:       http.NewServeMux(),
		submits:   slots(maxSubmits),
		uploads:   fair.NewSlots(maxUploads, config.MaxConnections/8),
		readers:   slots(maxReaders),
		waiters:   slots(maxWaiters),
		readiness: readiness{slot: make(chan struct{}, 1)},

		receiptPages:  make(proposalSlots, maxProposingPages),
		deletionPages: make(proposalSlots, maxProposingPages),
		killPages:     make(proposalSlots, maxProposingPages),
		comparisons:   make(chan struct{}, maxComparisons),
		leaderWaiters: fair.NewSlots(maxLeaderWaiters, config.MaxConnections/leaderWaiterShare),
	}
	s.openapiText = sync.OnceValue(s.encodeDocument)
	return s
}

// ServeHTTP adds the headers of this controller to every response and converts a panic to an error
// response.
func (s *server) ServeHTTP(plain http.ResponseWriter, r *http.Request) {
	w := &trackedWriter{ResponseWriter: plain}
	// Set deadlines first, because the client may be unauthenticated and send or read nothing.
	// Handlers that need longer set their own deadlines.
	control, now := http.NewResponseController(w), time.Now()
	_ = control.SetReadDeadline(now.Add(bodyDeadline)) // recorders in tests do not support it
	_ = control.SetWriteDeadline(now.Add(answerDeadline))
	if r.ContentLength != 0 {
		w.Header().Set("Connection", "close") // otherwise the response waits for the body; see readBody
	}
	w.Header().Set(wire.HeaderInstance, s.Instance)
	w.Header().Set(wire.HeaderNode, s.NodeID)
	w.Header().Set(wire.HeaderVersion, s.Version)
	if id, guarded := strings.CutSuffix(r.Header.Get(wire.HeaderRequestID), wire.VersionGuard); guarded {
		r.Header.Set(wire.HeaderRequestID, id)
	}
	if !s.internal {
		peer.DropHeaders(r.Header)
	}
	if !s.internal && s.isTieBreaker() && !s.backend.Leader().Self {
		w.Header().Set(wire.HeaderTieBreaker, "1")
	}
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if p == http.ErrAbortHandler {
			panic(p)
		}
		s.Logger.Error("request handler panicked", "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
		if w.started {
			// Ending a partial response normally would make it look complete.
			panic(http.ErrAbortHandler)
		}
		s.fail(w, r, refuse(wire.CodeStoreError,
			"internal error in controller %s; retry on another controller and report the stack trace in its log", s.NodeID))
	}()
	if s.isCall(r) {
		s.serveCall(w, r)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// handler serves a request of an authenticated caller. If it returns an error and the response has
// not started, the server sends an error response.
type handler func(w http.ResponseWriter, r *http.Request, who auth.Identity) error

// within limits the number of concurrent requests of a handler.
func within(slots *fair.Slots, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		if !slots.Acquire(who.Scope) {
			return errOverloaded
		}
		defer slots.Release(who.Scope)
		return h(w, r, who)
	}
}

// handle returns a handler for callers that may use the routes of a role, or have one of the other roles.
func (s *server) handle(role model.Role, h handler, others ...model.Role) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		who, err := s.identify(r, role)
		if err != nil {
			err = s.peerError(w, err)
		}
		var refused *refusal
		if errors.As(err, &refused) && refused.status == http.StatusUnauthorized && !s.internal && !s.Access.Refused(r.Context(), addressOf(r.RemoteAddr)) {
			panic(http.ErrAbortHandler)
		}
		if _, exposed := r.Context().Value(connection{}).(Exposed); exposed && (who.Role == model.RoleAdmin || who.Role == model.RoleController) && err == nil {
			err = refuse(wire.CodeForbidden, "this address is not encrypted, so administrators and controllers cannot use it; use the --listen address of the controller").
				with(steps.ShowSelf)
		}
		if err == nil && role != 0 && who.Role != model.RoleJob && !auth.May(who, role) && !slices.Contains(others, who.Role) {
			err = refuse(wire.CodeForbidden,
				"tokens with role %s cannot do this; use a token with role %s", who.Role, role).with(steps.ShowSelf)
			if who.Role == model.RoleCaller {
				err = refuse(wire.CodeForbidden, "tokens with role caller can only call services, at %sNAME/ or with rc forward NAME; for this, use a token with role %s", wire.ServicePrefix, role).
					with(steps.ShowSelf)
			}
		}
		if err == nil {
			if c, ok := r.Context().Value(connection{}).(limited); ok {
				c.Authenticated()
			}
			if r.ContentLength == 0 {
				// The read deadline would end a long request.
				_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
			}
			if role != 0 { // a join code is valid once
				var done func()
				r, done = watched(s.Access, r, who)
				defer done()
			}
			s.nameControllers(w, r)
			err = h(w, r, who)
		}
		if err != nil {
			s.fail(w, r, err)
		}
	}
}

// nameControllers sets wire.HeaderControllers. Without a leader, the list may be out of date. A
// list with a loopback address would lead another machine to itself.
func (s *server) nameControllers(w http.ResponseWriter, r *http.Request) {
	if s.Addresses == nil || s.internal || s.isCall(r) {
		return
	}
	addresses := s.Addresses()
	if slices.ContainsFunc(addresses, dial.IsLoopback) && dial.IsRemote(r.RemoteAddr) {
		return
	}
	if s.backend.Leader().ID != "" {
		w.Header().Set(wire.HeaderControllers, strings.Join(addresses, ","))
	}
}

// whileLeader returns a context that ends with cause when l changes, so that no request waits for a
// former leader. The returned function ends the context and waits for its goroutine.
func whileLeader(ctx context.Context, l Leader, cause error) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-l.Changed:
			cancel(cause)
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-ended
	}
}

// pause waits for retryPause before a retry, or until ctx ends. It reports whether to retry.
func pause(ctx context.Context) bool {
	return clock.Sleep(ctx, retryPause) == nil && ctx.Err() == nil
}

// Serve serves handler on l until ctx ends or l fails, with timeouts for slow and silent clients.
// When ctx ends, every request ends, also streams. When Serve returns, l is closed and no handler
// runs. The error is nil after ctx has ended.
func Serve(ctx context.Context, l net.Listener, handler http.Handler, logger *slog.Logger) error {
	within, cancel := context.WithCancel(ctx)
	defer cancel()
	tracked := &tracker{handler: handler}
	httpServer := &http.Server{
		Handler:     tracked,
		BaseContext: func(net.Listener) context.Context { return within },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connection{}, c)
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			if limited, ok := c.(limited); ok && (state == http.StateIdle || state == http.StateActive) {
				limited.SetIdle(state == http.StateIdle)
			}
		},
		ReadHeaderTimeout: headerDeadline,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	unwatch := context.AfterFunc(ctx, func() { httpServer.Close() })
	err := httpServer.Serve(l)
	ended := !unwatch()
	cancel()
	httpServer.Close()
	tracked.close()
	if ended {
		return nil
	}
	return fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
}

// limited is a connection of a listener that limits the unauthenticated connections, and closes
// idle ones when there are too many in total.
type limited interface {
	Authenticated()
	SetIdle(idle bool)
	PeerClosed() bool
}

// connection is the context key of the connection of a request.
type connection struct{}

// ConnOf returns the connection of a request that Serve has accepted, or nil.
func ConnOf(ctx context.Context) net.Conn {
	c, _ := ctx.Value(connection{}).(net.Conn)
	return c
}

// tracker waits for running handlers, because http.Server does not wait for those that have
// hijacked their connection.
type tracker struct {
	handler http.Handler

	mu      sync.Mutex // guards closed, and the first Add against the Wait
	closed  bool
	running sync.WaitGroup
}

func (t *tracker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		panic(http.ErrAbortHandler)
	}
	t.running.Add(1)
	t.mu.Unlock()
	defer t.running.Done()
	t.handler.ServeHTTP(w, r)
}

// close rejects new requests and waits for the running ones.
func (t *tracker) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.running.Wait()
}
