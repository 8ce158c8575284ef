package rig

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"net"
	"slices"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// program is the program of all simulated jobs of services on a host. It is guarded by Host.mu.
type program struct {
	dial func(context.Context) (net.Conn, error) // nil while it loads
	used time.Time
	open int

	unready []wire.UnreadyJob
	level   uint32
}

// Serve makes the simulated jobs of services ready. dial connects to their program. With nil, they load.
func (h *Host) Serve(dial func(context.Context) (net.Conn, error)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.program.dial, h.program.used = dial, time.Now()
	h.notify()
}

// SetTokenHash sets the hash of the token with which the jobs that start from now on can call services.
func (h *Host) SetTokenHash(hash []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tokenHash = hex.EncodeToString(hash)
}

// OpenRequests returns the number of requests that are admitted and have not ended.
func (h *Host) OpenRequests() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.program.open
}

// Services implements session.Handler.
func (h *Host) Services() (ready []model.ServiceReport) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, j := range h.jobs {
		if j.start.Serves != nil && j.outcome == nil && h.program.dial != nil {
			ready = append(ready, model.ServiceReport{JobRef: j.start.JobRef, Listener: "127.0.0.1:80", IdleMS: time.Since(h.program.used).Milliseconds()})
		}
	}
	slices.SortFunc(ready, func(a, b model.ServiceReport) int { return cmp.Compare(a.Job, b.Job) })
	return ready
}

// SetUnready sets the result of Unready.
func (h *Host) SetUnready(reports ...wire.UnreadyJob) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.program.unready = reports
}

// Unready implements session.Handler. Like an agent, it depends on the feature level.
func (h *Host) Unready() []wire.UnreadyJob {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.program.level < command.LevelServed {
		return nil
	}
	return h.program.unready
}

// SetFeatureLevel implements session.Handler.
func (h *Host) SetFeatureLevel(level uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.program.level = level
}

// AdmitRequest implements session.Handler.
func (h *Host) AdmitRequest(_ context.Context, job model.JobRef, probe bool) (session.AdmittedRequest, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if j := h.jobs[job.Job]; j == nil || j.outcome != nil || h.program.dial == nil {
		return nil, errors.New("the program is loading")
	}
	h.program.open++
	return admitted{h, h.program.dial, probe}, nil
}

type admitted struct {
	host  *Host
	dial  func(context.Context) (net.Conn, error)
	probe bool
}

func (a admitted) Dial(ctx context.Context) (net.Conn, error) { return a.dial(ctx) }

func (a admitted) Responding() {}
func (a admitted) Responded()  {}

func (a admitted) Used() {
	a.host.mu.Lock()
	defer a.host.mu.Unlock()
	if !a.probe {
		a.host.program.used = time.Now()
	}
}

func (a admitted) End() {
	a.host.mu.Lock()
	defer a.host.mu.Unlock()
	a.host.program.open--
}
