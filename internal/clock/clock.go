package clock

import (
	"context"
	"time"
)

// Clock returns the wall clock with a monotonic reading. So the difference of two results is the
// elapsed time even if the clock was set. It is safe for concurrent use.
type Clock interface{ Now() time.Time }

// Real returns the clock of this machine.
func Real() Clock { return skewedClock{offset} }

// Skewed returns a clock whose wall clock is wrong by offset, for tests with nodes that disagree
// about the time. Differences are correct.
func Skewed(offset time.Duration) Clock { return skewedClock{offset} }

type skewedClock struct{ offset time.Duration }

func (c skewedClock) Now() time.Time { return time.Now().Add(c.offset) }

// Sleep waits for d, or until ctx ends. In that case it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Tick waits for the next multiple of interval on the wall clock, which takes at most interval, or until ctx ends. In
// that case it returns the cause. Loops that use it share their wake-ups, which cost an idle process more than the work.
func Tick(ctx context.Context, interval time.Duration) error {
	return Sleep(ctx, UntilTick(interval))
}

// UntilTick returns how long Tick would wait.
func UntilTick(interval time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(interval).Add(interval).Sub(now)
}
