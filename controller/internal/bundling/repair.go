package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"rcd/controller/copies"
	"rcd/internal/bundle/store"
	"rcd/internal/clock"
	"rcd/wire"
)

const (
	tick        = time.Second      // interval of the checks for work
	rescanEvery = time.Minute      // interval at which the needed bundles are read without a reason
	sweepEvery  = 10 * time.Second // interval of the checks for bundles to evict
	touchEvery  = time.Hour        // interval at which the use of needed bundles is written to the disk
	retryLast   = 15 * time.Second // maximum pause after a failed repair

	// scrubBytes is how much is compared with its sums in one tick. Each object that is only looked at counts
	// as lookBytes.
	scrubBytes = 16 << 20
	lookBytes  = 16 << 10
)

// Run fetches the needed bundles that are missing or damaged, evicts, and as the leader counts the copies,
// until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	var wait sync.WaitGroup
	defer wait.Wait()
	every := func(step func(context.Context)) { // each can wait for the disk or for another controller
		wait.Go(func() {
			for clock.Tick(ctx, tick) == nil {
				step(ctx)
			}
		})
	}
	every((&tracker{k: k}).step)
	every((&scrubber{k: k}).step)
	every((&repairer{k: k}).step)
	every((&watcher{k: k}).step)
}

// isDue reports whether an interval has passed since last, and then sets last.
func isDue(last *time.Time, interval time.Duration) bool {
	if time.Since(*last) < interval {
		return false
	}
	*last = time.Now()
	return true
}

// tracker follows the lease table, and evicts.
type tracker struct {
	k                       *Keeper
	scanned, swept, touched time.Time
}

func (t *tracker) step(ctx context.Context) {
	k, before := t.k, *t.k.needed.Load()
	now := before
	if k.changed.Swap(false) || isDue(&t.scanned, rescanEvery) {
		now = needsOf(k.c.Table())
		k.needed.Store(&now)
	}
	k.endLeases(func(_ store.Key, l lease) bool { return !time.Now().Before(l.until) })
	s := k.store.Load()
	if s == nil {
		return
	}
	// The time for which a bundle stays begins when it is last needed.
	still := map[store.Key]bool{}
	if !isDue(&t.touched, touchEvery) {
		for _, n := range now {
			still[n.key] = true
		}
	}
	for _, n := range before {
		switch {
		case still[n.key]:
		case k.replaced(n):
			s.Demote(n.key)
		default:
			s.Touch(n.key)
		}
	}
	if isDue(&t.swept, sweepEvery) {
		if err := s.Sweep(ctx); err != nil {
			k.config.Logger.Debug("no bundles evicted", "err", err)
		}
	}
}

// scrubber looks for damage in the needed bundles, one after the other.
type scrubber struct {
	k      *Keeper
	next   int
	credit int64 // bytes; negative after a bundle with many objects
}

func (r *scrubber) step(ctx context.Context) {
	s, needed := r.k.store.Load(), *r.k.needed.Load()
	r.credit = min(r.credit+scrubBytes, scrubBytes)
	for i := 0; s != nil && i < len(needed) && r.credit > 0; i++ {
		r.next = (r.next + 1) % len(needed)
		objects, read := s.Scrub(ctx, needed[r.next].key, r.credit)
		r.credit -= read + int64(objects)*lookBytes
	}
}

// repairer fetches the needed bundles that this controller lacks, one at a time.
type repairer struct {
	k        *Keeper
	failures map[store.Key]failure
}

// failure is the result of the last attempt to fetch a bundle.
type failure struct {
	err   error
	at    time.Time
	pause time.Duration
}

func (r *repairer) step(ctx context.Context) {
	k := r.k
	s, err := k.open(ctx)
	if err != nil {
		r.report(ctx, err)
		return
	}
	failures := map[store.Key]failure{}
	var due []store.Key
	for _, n := range *k.needed.Load() {
		if s.Complete(n.key) {
			continue
		}
		f := r.failures[n.key]
		if failures[n.key] = f; time.Since(f.at) >= f.pause {
			due = append(due, n.key)
		}
	}
	r.failures = failures
	others := slices.DeleteFunc(k.c.Members(), func(node string) bool { return node == k.config.NodeID })
	counts := k.count(ctx, others, due)
	for i, key := range due {
		source, most := "", holdsNothing
		for node, held := range counts {
			if held[i] > most {
				source, most = node, held[i]
			}
		}
		err := store.ErrMissing
		if source != "" {
			p := k.startPull(s, key, source, repairWorkers)
			<-p.done
			err = p.err
		}
		if err == nil {
			delete(failures, key)
			continue
		}
		k.config.Logger.Debug("bundle not fetched", "bundle", key.ID, "err", err)
		failures[key] = failure{err, time.Now(), min(max(2*failures[key].pause, tick), retryLast)}
	}
	var full error
	for _, n := range *k.needed.Load() {
		if err := failures[n.key].err; full == nil && errors.Is(err, store.ErrNoRoom) {
			full = err
		}
	}
	r.report(ctx, full)
}

// report raises the alarm of this controller, or clears it if err is nil.
func (r *repairer) report(ctx context.Context, err error) {
	k := r.k
	if err == nil || ctx.Err() != nil || *k.limit.Load() == (copies.Limit{}) {
		k.c.ClearAlarm(wire.AlarmBundlesNotStored)
		return
	}
	k.c.RaiseAlarm(wire.AlarmBundlesNotStored, k.c.Now(), fmt.Sprintf(
		"controller %s cannot store the files of some jobs: %s; free some space, or raise bundle_space", k.config.NodeID, detail(err, store.ErrNoRoom)))
}
