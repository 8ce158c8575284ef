package session

import (
	"context"
	"slices"
	"time"

	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// The time limit of a job on several hosts counts from the start of its earliest rank. Hosts and the leader
// exchange durations, so their clocks need not agree. A delayed message only understates a duration, and
// the longest one counts, so no rank ever loses time. Between two corrections, each shim counts alone.

const (
	// maxLag is how far a rank may be behind the earliest one without a correction.
	maxLag = 100 * time.Millisecond
	// reportTransit is how long a heartbeat is assumed to travel at most.
	reportTransit = time.Second
	// warningWait limits the wait for the reports of other ranks. Hosts find a new leader well within it.
	warningWait = 10 * time.Second
)

// noteStarts records from when the time limits of jobs count. The caller holds the mutex of the Hub.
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

// aligned returns the desired jobs of a host with the time that their other ranks have used. It does not
// change desired.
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

// graceOf returns what a host has last reported about the grace signal of a job, and whether that was still
// true at a time.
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

// awaitWarning reports whether another rank has received the grace signal that an ended job has missed. Ranks
// agree to exit, so the exit code of this one then does not show whether its work is complete. The reports
// of hosts arrive in any order, so it waits for those of the others. The only error is that of ctx.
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

// desiredJob returns a job of this host as the lease table has it, or zero.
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
