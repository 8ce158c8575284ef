package controller

import (
	"context"
	"slices"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

const (
	// agreedWithin is the age up to which the report of a clock counts for a correction of cluster time.
	agreedWithin = 3 * contactEvery
	// agreedFor is how long several controllers must agree on a correction. A step of the leader's clock makes
	// the reports before it wrong, so this is longer than agreedWithin.
	agreedFor = 2 * agreedWithin
	// recordEvery is the longest time without an entry while there are unfinished jobs. If all controllers crash,
	// uptime ends with the last entry, so these jobs lose at most that much of their usage and their waits.
	recordEvery = 5 * time.Minute
	// A leader that stops records its uptime if the log has been idle for recordAtStop, and waits for recordWithin.
	recordAtStop = 10 * time.Second
	recordWithin = time.Second
	// marksPerAlertDelay bounds the error in the duration of an outage: one minute by default.
	marksPerAlertDelay = 5
)

// agreed returns the offset from the local clock of the time that a majority of the voters has, if there is one.
func (c *clocks) agreed(voters int) (time.Duration, bool) {
	offsets := []time.Duration{0}
	for _, r := range c.known() {
		if time.Since(r.at) <= agreedWithin {
			offsets = append(offsets, r.offset)
		}
	}
	slices.Sort(offsets)
	for first, last := 0, voters/2; last < len(offsets); first, last = first+1, last+1 {
		if offsets[last]-offsets[first] <= maxClockSkew {
			return offsets[first], true
		}
	}
	return 0, false
}

// recordUptime ends an idle log after recordEvery, if there are unfinished jobs.
func (c *Controller) recordUptime(ctx context.Context) {
	if counts := c.machine.View().Counts(); counts.Queued+counts.Active > 0 {
		c.endIdleLog(ctx, recordEvery)
	}
}

// markAvailable writes to an idle log, so that the next leader can tell when an outage began even
// if all controllers crash.
func (c *Controller) markAvailable(ctx context.Context) {
	if view := c.machine.View(); view.ReportsOutages() {
		alertDelay := time.Duration(view.Settings().WriteOffAfterMS) * time.Millisecond
		c.endIdleLog(ctx, alertDelay/marksPerAlertDelay)
	}
}

// reportStall posts an outage that ended without an election, such as a pause of the only controller.
// gap is the time between two of the leader's checks. If another controller took over meanwhile,
// the proposal fails.
func (c *Controller) reportStall(ctx context.Context, gap time.Duration) {
	view := c.machine.View()
	if !view.ReportsOutages() || gap.Milliseconds() < view.Settings().WriteOffAfterMS {
		return
	}
	stall := model.Problem{
		Code: "no_leader", Command: "rc status", SeenMS: c.now(view).Add(-gap).UnixMilli(),
		Message: "the cluster was stalled for about " + model.Seconds(int64(gap.Seconds())) + " and could not start jobs",
		Posted:  true, // so that only its end gets a webhook
	}
	for _, ended := range []bool{false, true} {
		if _, _, err := c.propose(ctx, &command.ProblemSet{Problem: stall, Ended: ended}); err != nil {
			c.log.Info("stall not recorded", "err", err)
			return
		}
	}
}

// recordLastUptime ends an idle log before a leader stops. Otherwise, no results would age on a controller that is
// switched off after each idle day.
func (c *Controller) recordLastUptime(ctx context.Context) {
	if c.Leader().Self {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordWithin)
		defer cancel()
		c.endIdleLog(ctx, recordAtStop)
	}
}

// endIdleLog proposes a clock.set that changes no time, if the log has been idle for a while.
func (c *Controller) endIdleLog(ctx context.Context, after time.Duration) {
	view := c.machine.View()
	if view.FeatureLevel() >= command.LevelClockSet && c.now(view).Sub(time.UnixMilli(view.NowMS())) >= after {
		c.setClock(ctx, 0)
	}
}

func (c *Controller) setClock(ctx context.Context, wallMS int64) (committed bool) {
	result, _, err := c.propose(ctx, &command.ClockSet{WallMS: wallMS})
	if err != nil || result.Code != command.OK {
		c.log.Info("clock.set not committed", "code", result.Code, "err", err)
		return false
	}
	return true
}

// correctTime proposes clock.set if cluster time differs from the clocks of a majority. since is its previous
// result: from when on it has differed, or the zero time.
func (c *Controller) correctTime(ctx context.Context, since time.Time) time.Time {
	view, voters := c.machine.View(), len(c.voters())
	offset, agreed := c.clocks.agreed(voters)
	now, wall := c.now(view), c.clock.Now().Add(offset)
	switch {
	case !agreed || !view.CorrectsTime(now.UnixMilli(), wall.UnixMilli()):
		return time.Time{}
	case voters > 1 && since.IsZero():
		return time.Now()
	case voters > 1 && time.Since(since) < agreedFor:
		return since
	}
	if !c.setClock(ctx, wall.UnixMilli()) {
		return since
	}
	c.log.Warn("set the time of the cluster to that of the controllers' clocks", "from", now.UTC(), "to", wall.UTC())
	return time.Time{}
}
