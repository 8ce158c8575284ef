package streams

import (
	"errors"
	"time"

	"rcd/agent/shim"
	"rcd/model"
)

// leaderSilence is the time without a message from the leader after which no client can reach this
// host: the control session ends by then.
const leaderSilence = 5 * time.Second

// EndStdin closes the stdin of a job whose client has disconnected, because the job may be waiting
// for input. It returns when stdin is closed, when the job has ended or when the agent stops;
// immediately if no client sends the stdin of the job.
//
// Only time in which a client could connect counts, so that stdin stays open during an outage of
// the controllers and a restart of the agent.
func (srv *Server) EndStdin(job uint64, h Process) {
	stdio := h.Spec().Stdio
	if stdio != model.StdioStdin && stdio != model.StdioPipe {
		return
	}
	tick := time.NewTicker(srv.StdinTimeout / 30)
	defer tick.Stop()
	for left := time.Now(); time.Since(left) < srv.StdinTimeout; {
		select {
		case <-tick.C:
		case <-h.Done():
			return
		case <-srv.ctx.Done():
			return
		}
		srv.mu.Lock()
		s := srv.attachments[job]
		sends := s != nil && s.inputs > 0
		// The first client of a pipe may connect at any time.
		expected := stdio == model.StdioPipe && (s == nil || !s.sent)
		srv.mu.Unlock()
		if sends || expected || srv.leaderless() {
			left = time.Now()
		}
	}
	srv.log.Info("closing the stdin of a job: its client has disconnected", "job", job)
	if err := h.EndInput(srv.ctx); err != nil && !errors.Is(err, shim.ErrInputGone) && srv.ctx.Err() == nil {
		srv.log.Warn("failed to close the stdin of a job", "job", job, "err", err)
	}
}

// leaderless reports whether no client can reach this host.
func (srv *Server) leaderless() bool {
	return srv.host.LeaderSilence() > leaderSilence
}
