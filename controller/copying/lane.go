package copying

import (
	"context"
	"sync/atomic"
	"time"
)

// lane limits how many logs are copied at once for one kind of job. Running and finished jobs use
// separate lanes, because a running job keeps its slot even while it prints nothing, which must not
// delay the logs of finished jobs.
type lane struct {
	slots   chan struct{} // semaphore; holds one value for each copy in progress
	waiting atomic.Int64  // number of copies waiting for a slot
	retry   chan struct{} // rate limiter; holds a value until the next retry may begin
}

func newLane(slots int) *lane {
	return &lane{slots: make(chan struct{}, slots), retry: make(chan struct{}, 1)}
}

// acquire waits until the caller may start copying a job's logs, and then the caller must call
// release. If retry is true, acquire also enforces the limit of maxRetries per second. It returns
// false, with nothing to release, if changed is signaled first or ctx is canceled.
func (l *lane) acquire(ctx context.Context, changed <-chan struct{}, retry bool) bool {
	if retry {
		select {
		case l.retry <- struct{}{}:
			time.AfterFunc(time.Second/maxRetries, func() { <-l.retry })
		case <-changed:
			return false
		case <-ctx.Done():
			return false
		}
	}
	l.waiting.Add(1)
	defer l.waiting.Add(-1)
	select {
	case l.slots <- struct{}{}:
		return true
	case <-changed:
	case <-ctx.Done():
	}
	return false
}

func (l *lane) release() { <-l.slots }
