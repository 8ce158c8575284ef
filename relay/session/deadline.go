package session

import (
	"context"
	"slices"
	"time"

	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// A multi-node job has one part, called a rank, on each of its hosts. Its time limit is measured
// from the start of its earliest rank. Hosts and the leader exchange elapsed times rather than
// timestamps, so their clocks need not agree. A delayed message can only understate the elapsed
// time, and the largest value wins, so no rank is stopped early. Between corrections, the process
// that supervises each rank keeps time on its own.

const (
	// maxLag is how far a multi-node job's elapsed time on one host may lag behind that on the host
	// where it started first, before the leader corrects it.
	maxLag = 100 * time.Millisecond
	// reportTransit is the longest that a heartbeat is assumed to spend in transit.
	reportTransit = time.Second
	// warningWait is how long the leader waits, after a multi-node job has ended on one host, for
	// the other hosts to report whether they sent the job its warning signal. It leaves them ample
	// time to reconnect if the leader has changed.
	warningWait = 10 * time.Second
)

// noteStarts records when each job's time limit started counting, on this controller's clock, from
// the elapsed times that the host reported. The caller holds Hub.mu.
func (e *hostEntry) noteStarts(jobs ...wire.ReportedJob) {
	for _, j := range jobs {
		if j.RanMS == 0 {
			continue
		}
		if e.starts == nil {
			e.starts = map[jobKey]time.Time{}
		}
		e.starts[jobKey{j.Job, j.Lease}] = time.Now().Add(-time.Duration(j.RanMS) * time.Millisecond)
	}
}

func (h *Hub) noteStart(host string, j wire.ReportedJob) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.entry(host).noteStarts(j)
}

// ran returns how much of its time limit a job has used, or 0 if its host has not reported that.
func (h *Hub) ran(host string, job jobKey) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.hosts[host]; e != nil && !e.starts[job].IsZero() {
		return time.Since(e.starts[job])
	}
	return 0
}

// aligned keeps the time limit of each multi-node job in step across its hosts. desired lists the
// jobs that should be on host, and is not modified. In the returned list, a job's ran field is the
// longest time that it has run on any of its other hosts, and its lags field is set if host has
// counted noticeably less.
func (h *Hub) aligned(desired []Desired, host string) []Desired {
	if !slices.ContainsFunc(desired, func(d Desired) bool { return len(d.others) > 0 }) {
		return desired
	}
	desired = slices.Clone(desired)
	for i := range desired {
		d := &desired[i]
		for _, other := range d.others {
			d.ran = max(d.ran, h.ran(other.Host, jobKey{other.Number, other.Lease}))
		}
		own := h.ran(host, jobKey{d.Job, d.Lease})
		d.lags = own != 0 && d.ran > own+maxLag
	}
	return desired
}

// graceOf returns whether a job has been sent its grace signal (the warning to save a checkpoint
// before it is stopped), as last reported by its host. current reports whether that information is
// up to date as of the given time. It is true if a message from the host arrived more than
// reportTransit after that time, or if the job has ended on the host.
func (h *Hub) graceOf(host string, job jobKey, at time.Time) (step wire.GraceStep, current bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[host]
	if e == nil {
		return wire.GraceNotDue, false
	}
	current = e.lastContact.After(at.Add(reportTransit))
	for _, r := range e.reported {
		if (jobKey{r.Job, r.Lease}) == job {
			return r.Grace, current || r.Phase == wire.PhaseEnded
		}
	}
	return wire.GraceNotDue, current
}

// awaitWarning reports whether a multi-node job received the grace signal (the warning to save a
// checkpoint) on another host, after it ended on this host without receiving it. If so, its exit
// code here does not show whether the work is complete, because the job's processes tell each other
// to exit. Hosts report in any order, so awaitWarning waits up to warningWait for their reports. It
// fails only if ctx ends.
func (s *controlSession) awaitWarning(ctx context.Context, job jobKey) (bool, error) {
	ended := time.Now()
	own, _ := s.hub.graceOf(s.hello.Host, job, ended)
	for {
		d := s.desiredJob(job)
		if own != wire.GraceMissed && !d.Kill.Cause.Returns() {
			return false, nil
		}
		complete := true
		for _, other := range d.others {
			step, current := s.hub.graceOf(other.Host, jobKey{other.Number, other.Lease}, ended)
			if step == wire.GraceSent || other.CutShort || other.End == model.EndTimedOut {
				return true, nil
			}
			complete = complete && (current || other.State != model.JobRunning)
		}
		if complete || time.Since(ended) > warningWait {
			return false, nil
		}
		if err := clock.Sleep(ctx, maxLag); err != nil {
			return false, err
		}
	}
}

// desiredJob returns what the cluster state says about one of this host's jobs, or the zero Desired
// if the job should not be on the host.
func (s *controlSession) desiredJob(job jobKey) Desired {
	s.mu.Lock()
	term := s.role.Term
	s.mu.Unlock()
	desired, _ := s.hub.backend.Desired(s.hello.Host, term)
	for _, d := range desired {
		if (jobKey{d.Job, d.Lease}) == job {
			return d
		}
	}
	return Desired{}
}
