package controller

import (
	"context"
	"math/bits"
	"sync/atomic"
	"time"

	"rcd/internal/clock"
	"rcd/wire"
)

const (
	// wakeEvery is the interval of the timer whose delay is measured. It matches the interval of
	// Raft's watchdog, so that both timers fire together and an idle process is not woken more
	// often.
	wakeEvery = 250 * time.Millisecond
	// lateWake is how long after its due time a timer must fire to count as late. It is a quarter
	// of the default Raft timeout. A process that is busy but gets enough CPU time is not delayed
	// that long.
	lateWake = 100 * time.Millisecond
	// A controller counts as short of CPU time (starved) if lateWakes of its last 32 timer wake-ups
	// were late. One long pause counts only once.
	lateWakes = 8
)

// starvation detects when this process is short of CPU time, whether because of its own work, other
// processes, a CPU limit or swapping.
type starvation struct {
	recent uint32                    // one bit per wake-up, set if late; used only by record
	last   atomic.Pointer[time.Time] // when the process was last starved
}

// watch measures how late timers are, until ctx ends.
func (s *starvation) watch(ctx context.Context) {
	for {
		began, pause := time.Now(), clock.UntilTick(wakeEvery)
		if clock.Sleep(ctx, pause) != nil {
			return
		}
		s.record(time.Since(began) - pause)
	}
}

func (s *starvation) record(delay time.Duration) {
	s.recent <<= 1
	if delay < lateWake {
		return
	}
	if s.recent |= 1; bits.OnesCount32(s.recent) >= lateWakes {
		s.last.Store(new(time.Now()))
	}
}

// isRecent reports whether the process was short of CPU time within the last wire.OverloadWindow.
func (s *starvation) isRecent() bool {
	last := s.last.Load()
	return last != nil && time.Since(*last) < wire.OverloadWindow
}
