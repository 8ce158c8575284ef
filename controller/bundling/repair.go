package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"rcd/controller/copies"
	"rcd/internal/clock"
	"rcd/internal/files/bundle/store"
	"rcd/wire"
)

const (
	tick        = time.Second      // how often to check for work
	rescanEvery = time.Minute      // how often to reread the bundles in use, even without an event
	sweepEvery  = 10 * time.Second // how often to look for bundles to evict
	touchEvery  = time.Hour        // how often to save the last-use time of bundles in use
	retryLast   = 15 * time.Second // maximum backoff after failing to fetch a missing bundle
	retrySecond = 10 * time.Minute // replaces retryLast for results that a host also stores

	// scrubBytes is how many bytes of stored bundles are checked for corruption per tick. Each
	// object that is examined also counts as lookBytes, even if its contents are not read.
	scrubBytes = 16 << 20
	lookBytes  = 16 << 10
)

// Run maintains the store until ctx is canceled. It fetches missing or corrupt bundles, evicts
// expired ones and, on the leader, counts replicas.
func (k *Keeper) Run(ctx context.Context) {
	var wait sync.WaitGroup
	defer wait.Wait()
	// Each task has its own goroutine, because any of them can block on the disk or the network.
	every := func(step func(context.Context)) {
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

// isDue reports whether interval has elapsed since *last, and if so, resets *last to now.
func isDue(last *time.Time, interval time.Duration) bool {
	if time.Since(*last) < interval {
		return false
	}
	*last = time.Now()
	return true
}

// slowed lengthens an interval for periodic work whose cost grows with the number of bundles.
func slowed(interval time.Duration, bundles int) time.Duration {
	return interval * time.Duration(1+bundles/countStep)
}

// tracker rereads from the cluster state which bundles to keep, and triggers eviction of the rest.
type tracker struct {
	k                       *Keeper
	scanned, swept, touched time.Time
	listed                  time.Time // when Keeper.retained was last refreshed
}

func (t *tracker) step(ctx context.Context) {
	k, before := t.k, *t.k.needed.Load()
	now := before
	if k.changed.Swap(false) || isDue(&t.scanned, rescanEvery) {
		now = needsOf(k.c.Table())
		k.needed.Store(&now)
	}
	// Poll the list of finished jobs' results, because it can change without an event.
	if isDue(&t.listed, slowed(tick, len(*k.retained.Load()))) {
		k.retained.Store(new(k.retainedOf(k.c.Table(), now)))
	}
	k.endLeases(func(_ store.Key, l lease) bool { return !time.Now().Before(l.until) })
	s := k.store.Load()
	if s == nil {
		return
	}
	// A bundle's retention period starts when a job last needed it, so the loop below updates the
	// last-use time of each bundle that is no longer needed. Every touchEvery, the map stays empty,
	// so that bundles that are still needed are updated too.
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
		case n.outputs:
			// The bundle includes earlier results that its owner has already downloaded, so evict
			// it first.
			s.Touch(n.key)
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

// scrubber verifies checksums, in round-robin order, of the bundles that jobs use and of results
// that no host has.
type scrubber struct {
	k      *Keeper
	next   int
	credit int64 // remaining budget in bytes; a bundle with many objects can overdraw it
}

func (r *scrubber) step(ctx context.Context) {
	s, needed, retained := r.k.store.Load(), *r.k.needed.Load(), *r.k.retained.Load()
	if i := slices.IndexFunc(retained, func(n need) bool { return n.value > secondCopy }); i >= 0 {
		needed = slices.Concat(needed, retained[i:])
	}
	r.credit = min(r.credit+scrubBytes, scrubBytes)
	for i := 0; s != nil && i < len(needed) && r.credit > 0; i++ {
		r.next = (r.next + 1) % len(needed)
		objects, read := s.Scrub(ctx, needed[r.next].key, r.credit)
		r.credit -= read + int64(objects)*lookBytes
	}
}

// repairer fetches the bundles that this controller lacks, one at a time, the most valuable first.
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
	lacking, failures := r.lacking(s), map[store.Key]failure{}
	var due []need
	for _, n := range lacking {
		f := r.failures[n.key]
		failures[n.key] = f
		if time.Since(f.at) >= min(f.pause, n.longestPause()) {
			due = append(due, n)
		}
	}
	r.failures = failures
	r.fetch(ctx, s, due)
	// Running out of space raises an alarm, except for results that a host also stores.
	var full error
	declined := map[store.Key]error{}
	for _, n := range lacking {
		switch err := failures[n.key].err; {
		case !isRefusal(err):
		case n.value == secondCopy:
			declined[n.key] = err
		case full == nil && errors.Is(err, store.ErrNoRoom):
			full = err
		}
	}
	k.mu.Lock()
	k.declined = declined
	k.mu.Unlock()
	r.report(ctx, full)
}

func (n need) longestPause() time.Duration {
	if n.value == secondCopy {
		return retrySecond
	}
	return retryLast
}

// lacking returns the bundles that are not complete, the most valuable first.
func (r *repairer) lacking(s *store.Store) (list []need) {
	for _, n := range *r.k.needed.Load() {
		if !s.Complete(n.key) {
			list = append(list, n)
		}
	}
	for _, n := range slices.Backward(*r.k.retained.Load()) {
		if !s.Complete(n.key) {
			list = append(list, n)
		}
	}
	return list
}

// fetch tries to download the missing bundles listed in due. It stops starting downloads of
// finished jobs' results after sweepEvery, so that they cannot hold up bundles that unfinished jobs
// need.
func (r *repairer) fetch(ctx context.Context, s *store.Store, due []need) {
	k := r.k
	others := slices.DeleteFunc(k.c.Members(), func(node string) bool { return node == k.config.NodeID })
	counts, began := k.count(ctx, others, keysOf(due)), time.Now()
	for i, n := range due {
		if n.value != inUse && time.Since(began) > sweepEvery {
			return
		}
		// Fetch from the controller with the most complete copy.
		source, most := "", holdsNothing
		for node, held := range counts {
			if held[i] > most && held[i] <= holdsAll {
				source, most = node, held[i]
			}
		}
		err := store.ErrMissing
		worthPartialFetch := most == holdsPart && n.value > secondCopy
		if most == holdsAll || worthPartialFetch {
			p := k.startPull(s, n, source, repairWorkers)
			<-p.done
			err = p.err
		}
		if err == nil {
			delete(r.failures, n.key)
			continue
		}
		k.config.Logger.Debug("bundle not fetched", "bundle", n.key.ID, "err", err)
		r.failures[n.key] = failure{err, time.Now(), min(max(2*r.failures[n.key].pause, tick), n.longestPause())}
	}
}

// report raises the alarm that this controller cannot store job files. It clears the alarm instead
// if err is nil, ctx has ended, or the controller's space limit for bundles is zero.
func (r *repairer) report(ctx context.Context, err error) {
	k := r.k
	if err == nil || ctx.Err() != nil || *k.limit.Load() == (copies.Limit{}) {
		k.c.ClearAlarm(wire.AlarmBundlesNotStored)
		return
	}
	k.c.RaiseAlarm(wire.AlarmBundlesNotStored, k.c.Now(), "controller "+k.config.NodeID+" cannot store the files of some jobs",
		fmt.Sprintf(": %s. Free some disk space, or raise bundle_space", detail(err, store.ErrNoRoom)))
}
