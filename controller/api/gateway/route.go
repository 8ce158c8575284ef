package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"rcd/fsm"
	"rcd/internal/clock"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// A request that cannot be delivered yet is retried. The pause between tries is 1/pauseShare of the
// time that the request has already waited, clamped to minPause and maxPause. A leader change
// therefore adds little delay, while thousands of requests waiting for a service to start use
// little CPU.
const (
	pauseShare = 16
	minPause   = 5 * time.Millisecond
	maxPause   = 250 * time.Millisecond
)

// failedConnect is an upper bound on the duration of a failed attempt to connect to the leader.
const failedConnect = 1500 * time.Millisecond

// minRetry and maxRetry bound the Retry-After header that is sent when a service is not ready. The
// header is based on the predicted start of the service's job. It is capped because the prediction
// is a worst case, and the job often starts earlier.
const (
	minRetry = 5 * time.Second
	maxRetry = 5 * time.Minute
)

// pause sleeps before a request is retried. The longer the request has waited since began, the
// longer the sleep.
func pause(ctx context.Context, began time.Time) error {
	return clock.Sleep(ctx, min(max(time.Since(began)/pauseShare, minPause), maxPause))
}

// early decides whether to send a serialized request (whole) immediately, without first waiting for
// the service's host to accept it. It returns whole if so, and nil otherwise. Sending immediately
// saves a round trip, but the request cannot be retried if the connection fails. It is therefore
// done only for a service that is ready. A request for any other service will probably have to
// wait, and must remain retryable in case the leader changes.
func early(s *model.Service, whole []byte) []byte {
	if s == nil || s.State != model.ServiceReady {
		return nil
	}
	return whole
}

// connect waits until the service's host accepts the request, and returns the stream to the
// service's HTTP server. It works on any controller. whole is the serialized request, or nil if the
// request must be streamed. The error is a *wire.ServiceRefusal, an error that wraps
// session.ErrCallCut, or the error of ctx.
func (g *Gateway) connect(ctx context.Context, call wire.ServiceCall, whole []byte) (stream *session.CallStream, done func(), err error) {
	began, patience := time.Now(), leaderWait
	for lost := began; ; {
		if g.Stopping() {
			return nil, nil, errStopping
		}
		attempt := time.Now()
		call.WaitMS = (maxWait - attempt.Sub(began)).Milliseconds()
		done = func() {}
		switch id, self := g.cluster.Leader(); {
		case self:
			stream, done, err = g.route(ctx, call, whole)
		case id != "":
			stream, err = g.forward(ctx, id, call, whole)
		default:
			err = errNoLeader
		}
		refused, isRefusal := errors.AsType[*wire.ServiceRefusal](err)
		finalRefusal := isRefusal && refused.Code != wire.CodeNoLeader
		if err == nil || errors.Is(err, session.ErrCallCut) || finalRefusal {
			return stream, done, err
		}
		if isRefusal && refused.Stopping {
			patience = stopTimeout + leaderWait
			whole = nil // that leader is shutting down, so keep the request retryable (see early)
		}
		// A try that took this long was waiting at the previous leader, so the timeout for finding
		// a new leader starts only now.
		if time.Since(attempt) > failedConnect {
			lost = time.Now()
		}
		if time.Since(lost) >= patience || time.Since(began) >= maxWait {
			g.log.Debug("no leader for a request", "service", call.Service, "err", err)
			return nil, nil, errNoLeader
		}
		if err := pause(ctx, lost); err != nil {
			return nil, nil, err
		}
	}
}

func (g *Gateway) forward(ctx context.Context, leader string, call wire.ServiceCall, whole []byte) (*session.CallStream, error) {
	calls, err := g.cluster.ToLeader(ctx, leader)
	if err != nil {
		return nil, err
	}
	return calls.Call(ctx, call, early(g.cluster.Table().Service(call.Service), whole))
}

// ServeFollower serves the requests that a follower forwards over conn, until conn is closed or ctx
// ends. It closes conn.
func (g *Gateway) ServeFollower(ctx context.Context, conn net.Conn) error {
	calls, err := session.NewCallSession(conn, false, g.log)
	if err != nil {
		return err
	}
	return calls.Serve(ctx, func(ctx context.Context, in *session.IncomingCall) {
		var done func()
		in.Relay(ctx, func(ctx context.Context) (stream *session.CallStream, err error) {
			stream, done, err = g.routeAs(ctx, in.ServiceCall, func(*model.Service) []byte { return in.Whole })
			return stream, err
		})
		if done != nil {
			done()
		}
	})
}

// route finds the service's host for a request that the leader received directly from a client, and
// returns a stream to the service.
func (g *Gateway) route(ctx context.Context, call wire.ServiceCall, whole []byte) (*session.CallStream, func(), error) {
	return g.routeAs(ctx, call, func(s *model.Service) []byte { return early(s, whole) })
}

// routeAs runs on the leader. It waits until the service's host accepts a request, and returns the
// stream to the service. The function whole returns the serialized request if it should be sent
// along with the first try, and otherwise nil (see early). On success, the caller must call done
// when the request ends.
func (g *Gateway) routeAs(ctx context.Context, call wire.ServiceCall, whole func(*model.Service) []byte) (_ *session.CallStream, done func(), err error) {
	if !g.routed.Acquire(call.Caller.Scope) {
		return nil, nil, errTooMany
	}
	g.open.Add(1)
	release := func() {
		g.routed.Release(call.Caller.Scope)
		g.open.Add(-1)
	}
	defer func() {
		if err != nil {
			release()
		}
	}()
	for began := time.Now(); ; {
		if g.Stopping() {
			return nil, nil, errStopping
		}
		if _, self := g.cluster.Leader(); !self {
			return nil, nil, errNoLeader
		}
		table := g.cluster.Table()
		s, refused := Permitted(table, call.Service, call.Caller)
		if refused == nil {
			refused = cmp.Or(outOfService(s), refuseScrape(s, call))
		}
		if refused != nil {
			return nil, nil, refused
		}
		g.uses.record(table, s, call, began)
		var why error // why the request cannot be sent; if nil, notReady infers it from the cluster state
		if s.State == model.ServiceSleeping {
			why = g.wake(ctx, s.Name)
		} else if job := runningJob(table, s); job != nil {
			var stream *session.CallStream
			if stream, why = g.send(ctx, job, call, whole(s)); why == nil {
				return stream, release, nil
			}
			whole = func(*model.Service) []byte { return nil } // the agent may be stopping, so stay retryable
		}
		if errors.Is(why, session.ErrCallCut) {
			return nil, nil, why
		}
		if time.Since(began).Milliseconds() >= call.WaitMS {
			return nil, nil, g.notReady(table, s, why)
		}
		if err := pause(ctx, began); err != nil {
			return nil, nil, err
		}
	}
}

// outOfService returns the error for a request to a service that is stopped or has failed, and nil
// for any other state. Waiting would not help, because only the service's owner can start it again.
func outOfService(s *model.Service) *wire.ServiceRefusal {
	what := "is stopped"
	if s.State == model.ServiceFailed {
		what = "has failed"
	} else if s.State != model.ServiceStopped {
		return nil
	}
	return withStep(refusal(wire.CodeServiceUnavailable, 0, "service %q %s; its owner %s can start it", s.Name, what, s.Spec.Submitter),
		suggest.RC("Start it", "service", "start", s.Name))
}

// runningJob returns the running job that handles a service's requests, or nil. Only the job's host
// knows whether the job is ready.
func runningJob(table *fsm.View, s *model.Service) *model.Job {
	job := table.Job(s.Job)
	if !s.State.HasJob() || job == nil || job.State != model.JobRunning {
		return nil
	}
	return job
}

func (g *Gateway) send(ctx context.Context, job *model.Job, call wire.ServiceCall, whole []byte) (*session.CallStream, error) {
	calls, err := g.cluster.ToHost(ctx, job.Host)
	if err != nil {
		return nil, fmt.Errorf("its host %s is not connected", job.Host)
	}
	call.Job, call.WaitMS = model.JobRef{Job: job.Number, Lease: job.Lease}, 0
	call.Path = ""
	return calls.Call(ctx, call, whole)
}

// wakePause is the minimum interval between tries to restart a service that was stopped for being
// idle. Each try costs a Raft log entry.
const wakePause = 5 * time.Second

// wake restarts a service that was stopped for being idle. Concurrent requests share one Raft log
// entry.
func (g *Gateway) wake(ctx context.Context, name string) error {
	sleeps := func() bool {
		s := g.cluster.Table().Service(name)
		_, self := g.cluster.Leader()
		return self && s != nil && s.State == model.ServiceSleeping
	}
	_, err, _ := g.wakes.Do(name, func() (any, error) {
		if !sleeps() {
			return nil, nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakePause)
		defer cancel()
		err := g.cluster.Wake(ctx, name)
		for sleeps() && ctx.Err() == nil {
			_ = clock.Sleep(ctx, maxPause) // the loop checks ctx
		}
		return nil, err
	})
	return err
}

// notReady builds the error for a request that timed out waiting for the service. why is the error
// from the last try, or nil.
func (g *Gateway) notReady(table *fsm.View, s *model.Service, why error) *wire.ServiceRefusal {
	reason, retry := "it is "+s.State.String(), time.Duration(0)
	switch job := table.Job(s.Job); {
	case why != nil:
		reason = why.Error()
	case s.State.HasJob() && job != nil && job.State == model.JobQueued:
		var waits string
		waits, retry = g.cluster.Outlook(job)
		reason = fmt.Sprintf("its job %s is queued (%s)", job.ID(), cmp.Or(waits, "it waits for devices"))
		if retry > 0 {
			reason += fmt.Sprintf(", and is expected to start within %s", retry.Round(time.Second))
		} else {
			reason, retry = reason+", and its start cannot be predicted", maxWait/2
		}
	case s.SleptFor != 0:
		reason = "it is yielding its devices to job " + model.JobID(s.SleptFor) + ", and will then be queued"
	case s.State == model.ServiceRestarting:
		if retry = time.Duration(s.RestartUptimeMS-table.UptimeMS()) * time.Millisecond; retry > 0 {
			reason += fmt.Sprintf(", and its next job is queued within %s", retry.Round(time.Second))
		}
	}
	return refusal(wire.CodeServiceUnavailable, min(max(retry, minRetry), maxRetry),
		"service %q is not ready, so the request was not sent: %.1000s; try again later", s.Name, reason)
}
