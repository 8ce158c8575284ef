package gateway

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"rcd/fsm"
	"rcd/internal/fair"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

const (
	// maxOpen limits how many requests to services can be open in a cluster, including those that
	// are waiting for a service to start. Each takes about 150 KB on a controller, and up to 256 KB
	// more while its client is not reading the response.
	maxOpen = 4096
	// maxWait is how long a request waits for its service to become ready before it fails.
	maxWait = 2 * time.Minute
	// leaderWait is how long a request waits for a leader. API requests wait equally long.
	leaderWait = 5 * time.Second
)

// Cluster is what a Gateway needs from its controller. All methods may be called concurrently.
type Cluster interface {
	// Table returns this controller's copy of the cluster state. It never blocks.
	Table() *fsm.View
	// Leader returns the ID of the leader or "", and whether it is this controller. It never blocks.
	Leader() (id string, self bool)
	// ToLeader returns the connection that carries service requests to the leader, whose ID is id.
	// A retry may succeed after an error.
	ToLeader(ctx context.Context, id string) (*session.CallSession, error)
	// ToHost returns the connection that carries service requests to a host, and is called only on
	// the leader. A retry may succeed after an error.
	ToHost(ctx context.Context, host string) (*session.CallSession, error)
	// Wake proposes the Raft command that restarts a service that was stopped for being idle, and
	// returns once Table reflects the result. It is called only on the leader.
	Wake(ctx context.Context, service string) error
	// Outlook explains why a job is still queued, and estimates how long until the job starts.
	// start is 0 if there is no estimate.
	Outlook(job *model.Job) (why string, start time.Duration)
}

// Gateway serves the requests for services on one controller. Its methods may be called concurrently.
type Gateway struct {
	cluster  Cluster
	log      *slog.Logger
	proxyLog *log.Logger
	received *fair.Slots // limits the open requests that clients sent to this controller
	routed   *fair.Slots // on the leader, limits the open requests of the whole cluster
	wakes    singleflight.Group
	counts   counts
	uses     uses

	open     atomic.Int64 // requests counted by received, plus those counted by routed
	stopping atomic.Bool  // see Finish
}

// New returns a gateway. connections limits how many connections the gateway's HTTP clients can
// use, and 0 means no limit.
func New(cluster Cluster, connections int, logger *slog.Logger) *Gateway {
	return &Gateway{
		cluster: cluster, log: logger, proxyLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		received: fair.NewSlots(maxOpen, connections), routed: fair.NewSlots(maxOpen, 0),
		counts: counts{of: map[string]*Count{}}, uses: uses{last: map[string]use{}},
	}
}

// Permitted looks up the named service, and checks that the caller owns it or that it is shared
// with the caller. Otherwise it returns the error to send to the client.
func Permitted(table *fsm.View, name string, caller wire.ServiceCaller) (*model.Service, *wire.ServiceRefusal) {
	s := table.Service(name)
	switch {
	case s == nil:
		return nil, withStep(refusal(wire.CodeNotFound, 0, "there is no service %.50q", name),
			steps.ListServices)
	case caller.Scope == s.Identity, slices.Contains(s.Share, model.ShareAll):
	case caller.Name == "":
		return nil, withStep(refusal(wire.CodeForbidden, 0, "service %q is not shared with all, and a token from RC_TOKENS has no name; use a named token, or ask %s for --share all", name, s.Spec.Submitter),
			steps.ShowSelf)
	case !slices.Contains(s.Share, caller.Name):
		return nil, withStep(refusal(wire.CodeForbidden, 0, "service %q is not shared with %s; ask %s to set it with --share %s", name, caller.Name, s.Spec.Submitter, caller.Name),
			steps.ShowSelf)
	}
	return s, nil
}

func refusal(code string, retryAfter time.Duration, format string, args ...any) *wire.ServiceRefusal {
	return &wire.ServiceRefusal{Code: code, Message: fmt.Sprintf(format, args...), RetryAfterS: int64((retryAfter + time.Second - 1) / time.Second)}
}

// withStep adds the command that the caller can run next to a refusal without one, and returns r.
func withStep(r *wire.ServiceRefusal, next suggest.Step) *wire.ServiceRefusal {
	r.Message, r.Steps = suggest.Text(r.Message).With(next).String(), []wire.Step{next}
	return r
}

var (
	errTooMany = withStep(refusal(wire.CodeOverloaded, time.Second,
		"too many requests for services are open, so this one was not sent; close some of yours, or try again in a few seconds"),
		steps.ShowLoad)
	errNoLeader = withStep(refusal(wire.CodeNoLeader, time.Second,
		"this controller has no connection to a leader, so the request was not sent; try again in a few seconds, or use another controller"),
		steps.ShowPeers)
)
