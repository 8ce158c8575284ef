package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/text/steps"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// readyWithin limits the read that a check makes. It includes an election.
	readyWithin = 3 * time.Second

	// readyFresh is how long the result of a check is used. /readyz needs no token, so its cost must not
	// depend on the number of requests.
	readyFresh = time.Second
)

// readiness is the result of the last check of this controller.
type readiness struct {
	slot chan struct{} // contains a value during a check, and guards the fields below
	at   time.Time     // of its end
	err  error
}

// healthz reports only that the process runs. If it depended on the cluster, supervisors would
// restart controllers that have no leader and make the outage worse.
func (s *server) healthz(w http.ResponseWriter, _ *http.Request) {
	_ = s.send(w, reply{status: http.StatusOK, raw: []byte("ok\n"), contentType: "text/plain; charset=utf-8"})
}

// readyz reports whether this controller can serve requests, for load balancers.
func (s *server) readyz(w http.ResponseWriter, r *http.Request) {
	ready, err := s.ready(r.Context())
	if err != nil {
		s.fail(w, r, err)
		return
	}
	_ = s.send(w, reply{status: http.StatusOK, leader: ready.Leader, body: ready})
}

// ready returns why requests to this controller would fail or hang, or nil.
func (s *server) ready(ctx context.Context) (wire.Ready, error) {
	if err := s.ifHalted(); err != nil {
		return wire.Ready{}, err
	}
	if s.Gateway != nil && s.Gateway.inner.Stopping() {
		return wire.Ready{}, refuse(wire.CodeNotReady, "controller %s is stopping; use another controller", s.NodeID).with(steps.ShowStatus)
	}
	leader := s.backend.Leader().ID
	if leader == "" {
		if replaying := s.ifReplaying(wire.CodeNotReady); replaying != nil {
			return wire.Ready{}, replaying
		}
		return wire.Ready{}, s.noLeader(ctx)
	}
	last := &s.readiness
	last.slot <- struct{}{}
	defer func() { <-last.slot }()
	if time.Since(last.at) >= readyFresh {
		err := s.check(context.WithoutCancel(ctx)) // else each client that disconnects would cause another one
		last.at, last.err = time.Now(), err
	}
	return wire.Ready{Ready: true, Leader: leader}, last.err
}

// check writes to the disk and reads the lease table, as requests do.
func (s *server) check(ctx context.Context) error {
	if err := s.backend.CheckDisk(ctx); err != nil {
		return refuse(wire.CodeNotReady, "controller %s cannot write to its disk: %v; use another controller, and repair the disk of this one", s.NodeID, err).
			with(steps.ShowStatus)
	}
	_, err := s.viewWithin(ctx, readyWithin, ReadOptions{})
	if err == nil {
		return nil
	}
	if halted := s.ifHalted(); halted != nil {
		return halted
	}
	if replaying := s.ifReplaying(wire.CodeNotReady); replaying != nil {
		return replaying
	}
	leader, status := s.backend.Leader().ID, s.backend.RaftStatus(ctx)
	switch {
	case errors.Is(err, raftnode.ErrNotReady):
		return refuse(wire.CodeNotReady, "controller %s has not received the state of the cluster yet; use another controller", s.NodeID).
			with(steps.ShowStatus)
	case leader == "":
		return s.noLeader(ctx)
	case status.FSMIndex < status.Commit:
		return refuse(wire.CodeNotReady, "controller %s is replaying its log (entry %d of %d); use another controller until it has finished", s.NodeID, status.FSMIndex, status.Commit).
			with(steps.ShowStatus)
	}
	return refuse(wire.CodeNotReady, "controller %s did not get the current state from the leader %s within %v; use another controller, and check the network and the disk of this one",
		s.NodeID, leader, readyWithin).with(steps.ShowStatus)
}

// metrics serves the metrics of this controller.
func (s *server) metrics(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	_, err := s.ready(r.Context())
	s.backend.Metrics(err == nil).ServeHTTP(w, r)
	return nil
}
