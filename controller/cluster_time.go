package controller

import (
	"context"
	"slices"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

const (
	// agreedWithin is the maximum age of another controller's clock reading that is used to correct
	// cluster time, the shared clock that timestamps Raft log entries.
	agreedWithin = 3 * contactEvery
	// agreedFor is how long a majority of the controllers' clocks must differ from cluster time
	// before cluster time is corrected. It exceeds agreedWithin, so that readings taken before a
	// jump of the leader's own clock have expired by then.
	agreedFor = 2 * agreedWithin
	// recordEvery is the longest that the leader goes without writing a Raft log entry while there
	// are unfinished jobs. If all controllers crash, the cluster counts as running only up to the
	// last entry, so at most this much is missing from those jobs' recorded run and waiting times.
	recordEvery = 5 * time.Minute
	// A leader that shuts down writes a last Raft log entry, to record how long the cluster ran, if
	// the log has been idle for recordAtStop. It waits up to recordWithin for the entry to commit.
	recordAtStop = 10 * time.Second
	recordWithin = time.Second
	// An outage triggers a webhook only if it lasts for the alert delay (Settings.WriteOffAfterMS).
	// marksPerAlertDelay is how many entries markAvailable writes to an idle Raft log per alert
	// delay. An outage is measured from the last entry, so its reported duration can be too long by
	// one such interval, which is one minute by default.
	marksPerAlertDelay = 5
)

// agreed reports whether the clocks of a majority of the voters agree to within maxClockSkew, and
// returns their offset from the local clock.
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

// recordUptime writes a Raft log entry, as evidence that the cluster is still running, if there are
// unfinished jobs and the log has been idle for recordEvery.
func (c *Controller) recordUptime(ctx context.Context) {
	if counts := c.machine.View().Counts(); counts.Queued+counts.Active > 0 {
		c.endIdleLog(ctx, recordEvery)
	}
}

// markAvailable writes periodic entries to an otherwise idle Raft log. If all controllers crash,
// the time of the last entry tells the next leader when the outage began.
func (c *Controller) markAvailable(ctx context.Context) {
	if view := c.machine.View(); view.ReportsOutages() {
		alertDelay := time.Duration(view.Settings().WriteOffAfterMS) * time.Millisecond
		c.endIdleLog(ctx, alertDelay/marksPerAlertDelay)
	}
}

// reportStall triggers a webhook for an outage that ended without an election, such as a pause of
// the only controller. gap is the time between two of the leader's periodic checks. If another
// controller became leader in the meantime, the proposal fails.
func (c *Controller) reportStall(ctx context.Context, gap time.Duration) {
	view := c.machine.View()
	if !view.ReportsOutages() || gap.Milliseconds() < view.Settings().WriteOffAfterMS {
		return
	}
	stall := model.Problem{
		Code: "no_leader", Command: "rc status", SeenMS: c.now(view).Add(-gap).UnixMilli(),
		Message: "the cluster was stalled for about " + model.Seconds(int64(gap.Seconds())) + " and could not start jobs",
		Posted:  true, // marks the start as already announced, so only the end triggers a webhook
	}
	for _, ended := range []bool{false, true} {
		if _, _, err := c.propose(ctx, &command.ProblemSet{Problem: stall, Ended: ended}); err != nil {
			c.log.Info("stall not recorded", "err", err)
			return
		}
	}
}

// recordLastUptime writes an entry to an idle Raft log before the leader shuts down. Job results
// age only while the cluster is known to be running, that is, up to its last entry. Without this
// entry, results would never expire on an idle controller that is switched off every night.
func (c *Controller) recordLastUptime(ctx context.Context) {
	if c.Leader().Self {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordWithin)
		defer cancel()
		c.endIdleLog(ctx, recordAtStop)
	}
}

// endIdleLog writes an entry that shows the cluster is still running, if the Raft log has been idle
// for at least the given duration. The entry is a clock.set command that leaves the cluster time
// unchanged.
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

// correctTime proposes clock.set if cluster time differs from the clocks of a majority of the
// voters. It returns when an uncorrected difference was first seen, or the zero time if there is
// none. The caller passes that value as since in the next call.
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
