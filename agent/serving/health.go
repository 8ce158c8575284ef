package serving

import (
	"context"
	"errors"
	"fmt"
	"time"

	"rcd/model"
)

const (
	// probeEvery is the interval between the probes of a program that was ready.
	probeEvery = 15 * time.Second
	// After errors for warnAfter the host reports them, and after replaceAfter it kills the job.
	warnAfter    = time.Minute
	replaceAfter = 5 * time.Minute
	// busyTime is how long a program may compute without responding. Many serve one request at a time.
	busyTime = 15 * time.Minute
)

// health has the results of the probes of a program that was ready. Times are those of Program.clock.
type health struct {
	probed  int64         // the end of the last probe
	cause   error         // of the last error that counted; nil after a success
	failing time.Duration // since the first error in a row, without excused time-outs
	unready time.Duration // the sum of all such times
	// abandoned is the start of the first request that has ended without a response since the last success.
	// It is void unless it is after Program.lastResponse.
	abandoned int64
}

func (h *health) pass(now int64) { *h = health{probed: now, unready: h.unready} }

// monitor probes a ready program while its socket is open and ctx has not ended. The error is that of Watch.
func (p *Program) monitor(ctx context.Context, w Watcher, open func() bool, probe func() error) error {
	for sleep(ctx, lastPause) && open() {
		if !w.Monitors() || !p.probeDue() {
			continue
		}
		result := probe()
		if ctx.Err() != nil {
			break
		}
		if err := p.recordProbe(result); err != nil {
			return err
		}
	}
	return nil
}

func (p *Program) probeDue() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.closed && time.Duration(p.clock()-p.health.probed) >= probeEvery
}

// recordProbe records the result of a probe, and returns an error if the job must be replaced.
func (p *Program) recordProbe(result error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, now := &p.health, p.clock()
	elapsed := time.Duration(now - h.probed)
	h.probed = now
	switch {
	case result == nil:
		h.pass(now)
		return nil
	case errors.Is(result, errTimedOut) && p.busy(now):
		return nil
	case h.cause != nil:
		h.failing += elapsed
		h.unready += elapsed
	}
	h.cause = result
	if h.failing < replaceAfter {
		return nil
	}
	return fmt.Errorf("the program was not ready for %s: %w", model.FormatDuration(replaceAfter), result)
}

// busy reports whether the work for callers explains a time-out. The caller holds mu.
func (p *Program) busy(now int64) bool {
	recent := func(at int64) bool { return time.Duration(now-at) < busyTime }
	responded := p.lastResponse.Load()
	if responded != 0 && recent(responded) {
		return true
	}
	if at := p.health.abandoned; at > responded && !recent(at) {
		return false // callers that give up and retry always have a young request
	}
	waiting := false
	for r := range p.open {
		if r.probe {
			continue
		}
		if !recent(r.opened) {
			return false
		}
		waiting = true
	}
	return waiting
}

// Unready returns why the program is not ready, or "" unless that has lasted long enough for a report.
// failing is 0 if the program has never been ready.
func (p *Program) Unready() (cause string, failing time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.health.failing >= warnAfter:
		return p.health.cause.Error(), p.health.failing
	case p.stored.Listener == "" && time.Duration(p.clock()) >= otherPortsEvery:
		return p.loading.Error(), 0
	}
	return "", 0
}

// UnreadyTime returns model.Outcome.UnreadyMS, as far as this agent has measured it.
func (p *Program) UnreadyTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := &p.health
	if h.cause != nil {
		return h.unready + time.Duration(p.clock()-h.probed)
	}
	return h.unready
}
