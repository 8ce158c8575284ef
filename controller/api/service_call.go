package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/gateway"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/fair"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// CallSessions provides a controller's connections for relaying requests to services. Its methods
// may be called concurrently, and a retry may succeed after any error.
type CallSessions interface {
	// ToLeader returns the connection to the controller id, over which a follower relays requests
	// to the leader.
	ToLeader(ctx context.Context, id string) (*session.CallSession, error)
	// ToHost returns the connection to a host's agent. Only the leader calls it.
	ToHost(ctx context.Context, host string) (*session.CallSession, error)
}

// Gateway proxies requests under wire.ServicePrefix to the services' programs. Its methods may be
// called concurrently.
type Gateway struct{ inner *gateway.Gateway }

// callShare sets the connection budget for requests to services: 1/32 of the controller's
// connection limit. A quarter of that limit is meant for job submissions. If maxSubmits keeps
// submissions from using their whole quarter, the remainder is added to the budget.
const callShare = 32

// NewGateway returns a proxy for requests to services, to be stored in Config.Gateway. It needs no
// cleanup.
func NewGateway(config Config, backend Backend, sessions CallSessions) *Gateway {
	connections := config.MaxConnections
	if connections > 0 {
		connections = max(connections/callShare, 1) + max(connections/4-int(fair.Ceiling(maxSubmits)), 0)
	}
	return &Gateway{gateway.New(gatewayCluster{sessions, newServer(config, backend)}, connections, config.Logger)}
}

// ServeFollower runs on the leader. It serves the requests to services that a follower relays over
// conn, until conn fails or ctx is canceled. It then closes conn.
func (g *Gateway) ServeFollower(ctx context.Context, conn net.Conn) error {
	return g.inner.ServeFollower(ctx, conn)
}

// Finish prepares for a graceful shutdown. It rejects new requests, and waits a few seconds for
// those in progress.
func (g *Gateway) Finish() { g.inner.Finish() }

// Count reports request counts for each service that has received a request on this controller. It
// calls open with the number in progress, and ended with the number completed for each result.
func (g *Gateway) Count(open func(service string, n int64), ended func(service, result string, n int64)) {
	for service, count := range g.inner.Counts() {
		open(service, count.Open)
		for result, n := range count.Ended {
			ended(service, gateway.Result(result).String(), n)
		}
	}
}

// isCall reports whether a request should be proxied to a service. Such requests bypass
// http.ServeMux, which would redirect paths that it does not consider clean.
func (s *server) isCall(r *http.Request) bool {
	return s.Gateway != nil && !s.internal && strings.HasPrefix(r.URL.Path, wire.ServicePrefix)
}

// serveCall authenticates a request to a service (a path under wire.ServicePrefix), and proxies it
// to the service's program.
func (s *server) serveCall(w http.ResponseWriter, r *http.Request) {
	r.Pattern = wire.ServicePrefix
	var to gateway.Request
	ofProgram := r.Header["Authorization"]
	if to.Token = r.Header.Get(wire.ForwardTokenHeader); to.Token != "" {
		to.Forwarded = true
		r.Header.Set("Authorization", "Bearer "+to.Token)
	} else if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") && token != "" {
		to.Token = token
	} else {
		to.Token = r.Header.Get(wire.APIKeyHeader)
		r.Header.Set("Authorization", "Bearer "+to.Token)
	}
	s.handle(model.RoleViewer, func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		r.Header.Del("Authorization")
		if to.Forwarded && ofProgram != nil {
			r.Header["Authorization"] = ofProgram
		}
		refused, err := s.call(w, r, who, to)
		if refused == nil {
			return err
		}
		if revoked, ok := errors.AsType[*refusal](context.Cause(r.Context())); ok && refused.Code != wire.CodeRequestCut {
			return revoked
		}
		return s.refuseCall(w, r, refused)
	}, model.RoleCaller)(w, r)
}

// call proxies a request to a service's program, if the caller is authorized.
func (s *server) call(w http.ResponseWriter, r *http.Request, who auth.Identity, to gateway.Request) (*wire.ServiceRefusal, error) {
	if err := s.ifHalted(); err != nil {
		return nil, err
	}
	name, path, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), wire.ServicePrefix), "/")
	to.Path, to.Caller = "/"+path, wire.ServiceCaller{Scope: who.Scope, Name: callerOf(who).Name}
	var refused *wire.ServiceRefusal
	if to.Service, refused = gateway.Permitted(auth.Table(s.Access), name, to.Caller); refused != nil {
		// This controller may not have applied the latest change to the service yet, so check again
		// with a consistent read before denying access.
		ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
		defer cancel()
		v, err := s.viewAt(ctx, r, ReadOptions{})
		if err != nil {
			return nil, err
		}
		if to.Service, refused = gateway.Permitted(v.View, name, to.Caller); refused != nil {
			return refused, nil
		}
	}
	refused = s.Gateway.inner.Serve(w, r, to)
	if caller := auth.Job(who); caller != nil && refused != nil && refused.Code == wire.CodeServiceUnavailable {
		if device := s.heldByCaller(r.Context(), name, *caller); device != "" {
			explained := *refused
			advice := fmt.Sprintf(", or run the caller with --no-gpu: the calling job %s itself has %s, which the service could use",
				model.JobID(caller.Job), device)
			explained.Message = suggest.Detach(refused.Message, refused.Steps).Within("", advice).String()
			return &explained, nil
		}
	}
	return refused, nil
}

// heldByCaller detects a job that blocks the service that it is calling. It returns a device that
// the calling job occupies and that the named service is waiting for, or "" if there is none.
func (s *server) heldByCaller(ctx context.Context, name string, caller model.JobRef) string {
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || v.Service(name) == nil {
		return ""
	}
	if job := v.Job(caller.Job); job == nil || job.NoGPU {
		return ""
	}
	e, err := v.ExplainJob(v.Service(name).Job, v.forecasts.of(v), v.now.UnixMilli())
	if err != nil { // the service's job is not queued
		return ""
	}
	for _, id := range e.Tolerating {
		if v.Device(id).Lease == caller.Lease {
			return id
		}
	}
	return ""
}

// callStatuses maps the error codes that only the gateway uses to HTTP statuses.
var callStatuses = map[string]int{
	wire.CodeServiceUnavailable: http.StatusServiceUnavailable,
	wire.CodeRequestCut:         http.StatusBadGateway,
}

// refuseCall sends the error for a request that could not be proxied to a service. It sets
// Retry-After only if waiting can help.
func (s *server) refuseCall(w http.ResponseWriter, r *http.Request, refused *wire.ServiceRefusal) error {
	w.Header()["Retry-After"] = nil
	if refused.RetryAfterS > 0 {
		w.Header().Set("Retry-After", strconv.FormatInt(refused.RetryAfterS, 10))
	}
	return s.sendCallError(w, r, cmp.Or(callStatuses[refused.Code], statusOf(refused.Code)),
		wire.Error{Code: refused.Code, Message: refused.Message, Steps: refused.Steps})
}

// sendCallError responds to a request for a service with an error from rc. A header marks the
// error, so that clients can tell it from a response of the service's program.
func (s *server) sendCallError(w http.ResponseWriter, r *http.Request, status int, e wire.Error) error {
	w.Header().Set(wire.ServiceErrorHeader, e.Code)
	return s.send(w, reply{status: status, raw: e.ServiceBody(r.UserAgent()), contentType: "application/json"})
}

// gatewayCluster implements gateway.Cluster, through which the proxy for services reads the cluster
// state, finds the leader and wakes services.
type gatewayCluster struct {
	CallSessions
	s *server
}

func (c gatewayCluster) Table() *fsm.View { return auth.Table(c.s.Access) }

func (c gatewayCluster) Leader() (id string, self bool) {
	l := c.s.backend.Leader()
	if l.ID == c.s.NodeID && !l.Self {
		return "", false
	}
	return l.ID, l.Self
}

func (c gatewayCluster) Wake(ctx context.Context, service string) error {
	cmd, err := command.Encode(command.Request{}, &command.ServiceWake{Name: service})
	if err != nil {
		return err
	}
	result, _, err := c.s.backend.Propose(ctx, cmd)
	if refused := rejected(result); err == nil && refused != nil {
		return refused.explanation().Err()
	}
	return err
}

func (c gatewayCluster) Outlook(job *model.Job) (why string, start time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	v, err := c.s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || v.Job(job.Number) == nil {
		return "", 0
	}
	waiting := v.waiting(auth.Identity{}, v.Job(job.Number))
	if waiting == nil || len(waiting.Reasons) == 0 {
		return "", 0
	}
	if latest := waiting.ExpectedStart.Latest; latest != nil {
		start = max(latest.Sub(v.now), time.Second)
	}
	// Return the reason's code, because its message names jobs and users that the caller may not
	// see.
	return strings.ReplaceAll(waiting.Reasons[0].Code, "_", " "), start
}
