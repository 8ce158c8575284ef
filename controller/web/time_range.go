package web

import (
	"slices"
	"time"

	"rcd/wire"
)

// This file chooses the part of a timeline that a page draws.

// shortestPast keeps a job that has just started from filling the timeline.
const shortestPast = time.Minute

// fitToActivity starts a timeline shortly before its first period, so that a new cluster's
// timeline is not mostly empty. It includes the expected starts, and reports whether there is
// anything to draw.
func fitToActivity(t *wire.Timeline) (hasPeriods bool) {
	first, lastStart := t.Now, t.Now
	for _, d := range t.Devices {
		for _, p := range d.Periods {
			hasPeriods = true
			if p.Start.Before(first) {
				first = p.Start
			}
			if p.Start.After(lastStart) {
				lastStart = p.Start
			}
		}
	}
	past := max(t.Now.Sub(first)*21/20, shortestPast)
	if hasPeriods && past < t.Now.Sub(t.From) {
		t.From = t.Now.Add(-past)
		endAfter(t, max(past/3, lastStart.Sub(t.Now)*4/3))
	}
	return hasPeriods
}

// limitFuture limits the future part of a timeline to a third of its past part, so that the past
// takes most of the width. It applies only if the past part is at most an hour.
func limitFuture(t *wire.Timeline) {
	if past := t.Now.Sub(t.From); past > 0 && past <= time.Hour {
		endAfter(t, past/3)
	}
}

// endAfter shortens the future of a timeline.
func endAfter(t *wire.Timeline, future time.Duration) {
	if future >= t.To.Sub(t.Now) {
		return
	}
	t.To = t.Now.Add(future)
	for i := range t.Devices {
		d := &t.Devices[i]
		d.Periods = slices.DeleteFunc(d.Periods, func(p wire.Period) bool { return !p.Start.Before(t.To) })
	}
}
