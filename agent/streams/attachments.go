package streams

import (
	"context"
	"sync"
	"time"

	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

// attachments counts the streams that are attached to one job. Guarded by Server.mu.
type attachments struct {
	readers int       // streams that read output, including writers
	writers int       // streams that read output and send input, or wait to send it
	inputs  int       // streams that send input, or wait to send it
	sent    bool      // a stream has sent input
	seen    int64     // highest offset that a stream without input has acked
	empty   time.Time // time of the last detach
	changed chan struct{}
}

// attachmentsOf returns the attachments of a job. They exist from the first call until the job has
// ended and no stream is attached. The caller holds mu.
func (srv *Server) attachmentsOf(job uint64) *attachments {
	s := srv.attachments[job]
	if s == nil {
		s = &attachments{empty: time.Now(), changed: make(chan struct{})}
		srv.attachments[job] = s
	}
	return s
}

// attach counts a stream that is attached to a job until detach is called. endInput records that
// another stream has taken over its input. If the stream requires that the input is free and it is
// not, ok is false and the stream is not counted.
func (srv *Server) attach(job uint64, open wire.StreamOpen) (endInput, detach func(), ok bool) {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	s := srv.attachmentsOf(job) // stays until detach, because readers is not 0
	if open.IfFree && s.inputs > 0 {
		return nil, nil, false
	}
	notify := func() {
		close(s.changed)
		s.changed = make(chan struct{})
	}
	writers, inputs := 0, 0
	if open.TakeOver || open.Writer > 0 {
		inputs, s.sent = 1, true
		if !open.InputOnly {
			writers = 1
		}
	}
	s.readers++
	s.writers += writers
	s.inputs += inputs
	notify()
	endInput = sync.OnceFunc(func() {
		srv.mu.Lock()
		defer srv.mu.Unlock()
		s.inputs -= inputs
	})
	return endInput, func() {
		endInput()
		srv.mu.Lock()
		defer srv.mu.Unlock()
		s.readers--
		s.writers -= writers
		if s.readers == 0 {
			s.empty = time.Now()
			if !srv.host.Supervises(job) { // otherwise Prune follows, and waits for mu
				delete(srv.attachments, job)
			}
		}
		notify()
	}, true
}

// Inputs returns how many streams send the input of a job. At least one stream must be attached.
func (srv *Server) Inputs(job uint64) int {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	return srv.attachmentsOf(job).inputs
}

// observerAcked records the offset that a stream without input has acked. It returns the highest
// such offset, or 0 while the job has a writer.
func (srv *Server) observerAcked(job uint64, offset int64) int64 {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	s := srv.attachments[job]
	if s == nil {
		return 0
	}
	if s.seen = max(s.seen, offset); s.writers > 0 {
		return 0
	}
	return s.seen
}

// KillUnattended kills a job that has had no client attached to its terminal or pipe for the detach
// timeout, which starts with the job or the agent, whichever is later. Time without a leader does not
// count, because no client can attach. It returns when the job has ended or is being killed, when the
// agent stops, or immediately for a job without this timeout.
//
// kill is called under the Server's lock, so that no client attaches between the check and the kill.
func (srv *Server) KillUnattended(job uint64, h Process, kill func(model.Kill)) {
	timeout := detachTimeout(h.Spec().JobSpec)
	if timeout == 0 {
		return
	}
	what := "terminal"
	if h.Spec().Stdio == model.StdioPipe {
		what = "pipe"
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		srv.mu.Lock()
		s := srv.attachmentsOf(job)
		changed := s.changed
		var due <-chan time.Time
		if s.readers == 0 {
			if srv.leaderless() {
				s.empty = time.Now()
			}
			left := timeout - time.Since(s.empty)
			if left <= 0 {
				kill(model.Kill{Reason: what + " unattended for " + model.FormatDuration(timeout), Cause: model.KillUnattended})
				srv.mu.Unlock()
				return
			}
			timer.Reset(min(left, timeout/10, leaderSilence))
			due = timer.C
		}
		srv.mu.Unlock()
		select {
		case <-changed:
		case <-due:
		case <-h.Done():
			return
		case <-srv.ctx.Done():
			return
		}
	}
}

// Prune deletes the attachments of an ended job if no stream is attached. Call it after
// Host.Supervises has become false.
func (srv *Server) Prune(job uint64) {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	if s := srv.attachments[job]; s != nil && s.readers == 0 {
		delete(srv.attachments, job)
	}
}

// detachTimeout returns how long a job may have no client attached to its terminal
// or pipe, 0 for no limit.
func detachTimeout(spec model.JobSpec) time.Duration {
	if !spec.Stdio.Attached() {
		return 0
	}
	timeout, _ := model.DetachTimeout(spec.Env[model.DetachTimeoutEnv]) // the agent has validated it
	return timeout
}

// waitOpened waits for the source's handle.
func (o *output) waitOpened(ctx context.Context) (*shim.Handle, bool) {
	select {
	case <-o.opened:
		return o.handle, true
	case <-ctx.Done():
		return nil, false
	}
}
