package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

// A run is judged by what it has exercised, not by its speed. On a slow machine, the faults continue
// after options.Time until it is enough.

const (
	// leastCommon is how often each run must exercise each common feature. Two cores reach at
	// least twice that with the default time.
	leastCommon = 10
	// fullTime is the length from which a run with all kinds of faults must also exercise each rare feature.
	fullTime = 20 * time.Minute
	// leastLost is the number of attempts that such a run must lose.
	leastLost = 20
	// defaultOvertime is the default of options.Overtime.
	defaultOvertime = 10 * time.Minute
)

// A need is a feature that a run has exercised fewer than least times.
type need struct {
	history.Count
	least int
}

func (n need) String() string { return fmt.Sprintf("%s: %d of %d", n.What, n.N, n.least) }

// needs returns the features that a run with these counts has exercised too little.
func (o options) needs(common, rare []history.Count) (open []need) {
	require := func(c history.Count, least int) {
		if c.N < least {
			open = append(open, need{c, least})
		}
	}
	for _, c := range common {
		require(c, leastCommon)
	}
	if o.Time < fullTime || len(o.Faults) < len(faults.All) {
		return open
	}
	for _, c := range rare {
		if c.What == history.LostAttempts {
			require(c, leastLost)
		} else {
			require(c, 1)
		}
	}
	return open
}

// lacks returns History.Lacks for a run that has ended.
func (o options) lacks(h *history.History) (texts []string) {
	for _, n := range o.needs(h.ExercisedByKind()) {
		texts = append(texts, n.String())
	}
	return slices.Concat(texts, o.missedOverloads(h), o.missedSlowdowns(h))
}

// continues reports whether another fault follows, when faults have been injected for elapsed. Only
// in the overtime does it call needs, which lists all jobs.
func (o options) continues(elapsed time.Duration, needs func() ([]need, error)) bool {
	if elapsed < o.Time {
		return true
	}
	if elapsed >= o.Time+o.Overtime {
		return false
	}
	open, err := needs()
	if err != nil {
		o.Log("the run continues, because it cannot count what it has exercised: %v", err)
		return true
	}
	var texts []string
	for _, n := range open {
		if n.What != history.RestoredAttempts { // more faults do not add to it
			texts = append(texts, n.String())
		}
	}
	if len(texts) > 0 {
		left := (o.Time + o.Overtime - elapsed).Round(time.Second)
		o.Log("the run continues for at most %v, for %s", left, strings.Join(texts, "; "))
	}
	return len(texts) > 0
}

// needsNow returns the needs of a run whose clients are still working.
func (l *load) needsNow(o options) ([]need, error) {
	ctx, cancel := context.WithTimeout(l.ctx, progressLimit)
	defer cancel()
	api, err := l.client(rand.New(rand.NewPCG(o.Seed, 0)), e2e.AdminToken)
	if err != nil {
		return nil, err
	}
	defer api.Close()
	jobs, jobsErr := l.jobs(ctx, api)
	uses, usesErr := l.uses()
	counters, countersErr := l.counters()
	if err := errors.Join(jobsErr, usesErr, countersErr); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.h // a copy, because the history gets these four only at the end
	h.Jobs, h.Uses, h.Counters, h.Length = jobs, uses, counters, l.now()
	return o.needs(h.ExercisedByKind()), nil
}
