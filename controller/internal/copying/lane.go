package copying

import (
	"context"
	"sync/atomic"
	"time"
)

// lane limits the attempts for one kind of job. Running and ended jobs have one each: a running job
// keeps its slot while it prints nothing, and the output of an ended job must not wait for that.
type lane struct {
	slots   chan struct{} // one value for each attempt in progress
	waiting atomic.Int64  // number of outputs that wait for a slot
	retry   chan struct{} // full until the next retry may begin
}

func newLane(slots int) *lane {
	return &lane{slots: make(chan struct{}, slots), retry: make(chan struct{}, 1)}
}

// acquire waits for a slot, and before a retry for its turn among all retries. It returns false
// without a slot if it receives from changed first, or if ctx ends.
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
