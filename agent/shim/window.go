package shim

import (
	"sync"
	"time"

	"rcd/model"
)

const (
	// outputWindow is how much unread output of a terminal or pipe is allowed before the job is
	// paused (DESIGN section 7: bulk windows are 1 to 4 MiB). Output in the kernel's buffers comes
	// on top.
	outputWindow = 1 << 20
	// maxCopyWindow is the size to which the window of a copy can grow. A download moves at most one
	// window per round trip, which is 140 MB/s at 60 ms.
	maxCopyWindow = 8 << 20
	// windowPeriod determines a file transfer's flow-control window, which equals the amount of
	// output that was read in the last windowPeriod. If round trips are shorter than that, the
	// window grows until the link is saturated. A slow reader's window stays at outputWindow, so it
	// uses no more memory on controllers than a terminal does.
	windowPeriod = 500 * time.Millisecond
	// consumedStep is how much must be read before the shim is notified. It must be well below the
	// window, or the job would pause without need.
	consumedStep = outputWindow / 4
	// storePause is the pause between two attempts to write output that must not be dropped.
	storePause = 100 * time.Millisecond
)

// maxWindow returns the size to which the job's window can grow. Unread output is never dropped, so
// the window must stay well below the size limit of the spool.
func (s Spec) maxWindow() int64 {
	if s.Kind != model.KindCopy {
		return outputWindow
	}
	return min(maxCopyWindow, s.OutputBound/4)
}

// readStep is one report of progress by the readers.
type readStep struct {
	at   time.Time
	from int64 // the offset before the report
}

// readers has the progress of the readers of a job's output, for a job that waits for them.
type readers struct {
	mu       sync.Mutex
	consumed int64  // guarded by mu; everything before this offset was read
	wake     func() // guarded by mu; called when consumed grows; may be nil
	// recent holds the progress reports from the last windowPeriod, oldest first. Guarded by mu.
	recent []readStep
}

// advance records that everything before offset was read.
func (r *readers) advance(offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if offset <= r.consumed {
		return
	}
	r.recent = append(r.recent, readStep{at: time.Now(), from: r.consumed})
	for len(r.recent) > 1 && time.Since(r.recent[0].at) > windowPeriod {
		r.recent = r.recent[1:]
	}
	r.consumed = offset
	if r.wake != nil {
		r.wake()
	}
}

func (r *readers) at() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.consumed
}

// limit returns the length of output at which the job is paused. The window is between outputWindow
// and maxWindow.
func (r *readers) limit(maxWindow int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.recent) == 0 {
		return outputWindow
	}
	recentlyRead := r.consumed - r.recent[0].from
	return r.consumed + max(outputWindow, min(recentlyRead, maxWindow))
}

func (r *readers) onAdvance(wake func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wake = wake
}

// Consumed reports that the output before offset has been read, so that a job with a terminal or
// pipe can write more. Such a job is paused after 1 MiB of unread output, or up to 8 MiB for a
// copy. An offset lower than an earlier one is ignored. Consumed returns immediately, and has no
// effect on jobs without a terminal or pipe.
func (h *Handle) Consumed(offset int64) {
	if !h.order.Spec.Stdio.Attached() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if offset <= h.consumed {
		return
	}
	h.consumed = offset
	if h.consumed-h.consumedSent < consumedStep {
		return
	}
	h.consumedSent = h.consumed
	select {
	case h.wakeup <- struct{}{}:
	default:
	}
}
