package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"rcd/controller/api"
	"rcd/internal/clock"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/internal/net/progress"
)

const (
	// pullWorkers is the number of concurrent object downloads per bundle while a job submission
	// waits for the bundle. Background downloads that restore a missing replica use only
	// repairWorkers. maxTransfers is the limit across all bundles.
	pullWorkers   = 8
	repairWorkers = 2
	maxTransfers  = 32

	// fetchNextAfter is how long a download may stall before another controller is also tried.
	fetchNextAfter = time.Second
	// fetchWithin is how long a download may stall before it fails.
	fetchWithin = 30 * time.Second
)

// BundleObject implements api.BundleBackend. It returns one object of a bundle, from the local
// store if possible and otherwise from another controller.
func (k *Keeper) BundleObject(ctx context.Context, owner string, id, sum bundle.Sum) ([]byte, error) {
	key := keyOf(owner, id)
	object, err := local{k}.get(ctx, key, sum)
	if err != nil && !errors.Is(err, store.ErrNotListed) {
		lacks := errors.Is(err, store.ErrMissing)
		if object, err = k.fetch(ctx, key, sum, *k.source.Load()); errors.Is(err, store.ErrMissing) {
			return nil, k.lost(ctx, lacks)
		}
	}
	if errors.Is(err, store.ErrNotListed) {
		return nil, api.ErrNotInBundle
	}
	return object, err
}

// lost returns the error for an object that no other controller stores. lacks is true if the object
// is also missing locally, and false if the local read failed for another reason.
func (k *Keeper) lost(ctx context.Context, lacks bool) error {
	if !lacks {
		return fmt.Errorf("controller %s cannot read its bundles, and no other one has the files", k.config.NodeID)
	}
	// Confirm contact with the leader before declaring the files lost: a controller that is joining
	// or was removed may not know all members.
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	if _, err := k.c.CurrentTable(ctx); err != nil {
		return fmt.Errorf("find the files of the job: %w", err)
	}
	return fmt.Errorf("%w: they were deleted after its end, lost with the disks of controllers, or the cluster was restored from a backup, which contains no files; submit the job again", api.ErrBundleLost)
}

// fetch downloads an object from another controller, starting with the node named first. If a
// request fails or stalls, it also tries the next node. It returns store.ErrMissing only if every
// node responds that it lacks the object.
func (k *Keeper) fetch(ctx context.Context, key store.Key, sum bundle.Sum, first string) ([]byte, error) {
	nodes := slices.DeleteFunc(k.c.Members(), func(node string) bool { return node == k.config.NodeID })
	if i := slices.Index(nodes, first); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	var moved progress.Mark // last progress on this object
	// asked tracks when any data, even for another object, last arrived from the controller that
	// was tried most recently. It is nil at first and after a failure, so that the next controller
	// is tried immediately.
	var asked *progress.Mark
	ctx, cancel := progress.WithTimeout(progress.Observe(ctx, moved.Touch), fetchWithin)
	defer cancel()
	arrived, failure := make(chan response[[]byte], len(nodes)), store.ErrMissing
	for waiting := 0; waiting > 0 || len(nodes) > 0; {
		var next <-chan time.Time
		if wait := untilNext(&moved, asked); wait > 0 {
			next = time.After(wait)
		} else if len(nodes) > 0 {
			node := nodes[0]
			asked = k.receivedFrom(node)
			moved.Touch()
			ctx := progress.Observe(ctx, asked.Touch)
			nodes, waiting, next = nodes[1:], waiting+1, time.After(fetchNextAfter)
			k.c.Spawn(func(context.Context) {
				object, err := k.member(node).get(ctx, key, sum)
				arrived <- response[[]byte]{node, object, err}
			})
		}
		select {
		case r := <-arrived:
			waiting, asked = waiting-1, nil
			switch {
			case r.err == nil:
				k.source.Store(&r.node)
				return r.value, nil
			case errors.Is(r.err, store.ErrNotListed):
				return nil, r.err
			case !errors.Is(r.err, store.ErrMissing):
				failure = fmt.Errorf("the files may be on controller %s, which does not deliver them: %s", r.node, r.err.Error())
			}
		case <-next:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, failure
}

// untilNext returns how long fetch should wait before trying another controller. object tracks the
// progress of this download, and controller that of all downloads from the same controller. On a
// slow link, one object can stall for seconds while others make progress, so any data from the
// controller extends the wait. The extension is capped, because this object's connection may be
// dead.
func untilNext(object, controller *progress.Mark) time.Duration {
	if controller == nil {
		return 0
	}
	return max(object.Left(fetchNextAfter), min(controller.Left(fetchNextAfter), object.Left(fetchWithin/2)))
}

// receivedFrom returns the tracker of when object data last arrived from the controller node.
func (k *Keeper) receivedFrom(node string) *progress.Mark {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.received[node] == nil {
		k.received[node] = new(progress.Mark)
	}
	return k.received[node]
}

// pull tracks the background download of one bundle from other controllers.
type pull struct {
	done chan struct{}
	err  error // valid once done is closed; nil if the bundle is on disk

	moved   progress.Mark
	workers atomic.Int64 // concurrent downloads; divides pullWorkers and never decreases
}

// startPull starts downloading a bundle's missing objects in the background, trying the controller
// named from first. If the bundle is already being downloaded, it returns that download instead.
func (k *Keeper) startPull(s *store.Store, n need, from string, workers int64) *pull {
	key := n.key
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.pulls[key]; p != nil {
		return p
	}
	p := &pull{done: make(chan struct{})}
	p.workers.Store(workers)
	if !k.c.Spawn(func(ctx context.Context) {
		p.err = k.pull(progress.Observe(ctx, p.moved.Touch), s, n, from, &p.workers)
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.pulls, key)
		close(p.done)
	}) {
		p.err = context.Canceled
		close(p.done)
		return p
	}
	k.pulls[key] = p
	return p
}

func (k *Keeper) pull(ctx context.Context, s *store.Store, n need, from string, workers *atomic.Int64) error {
	key := n.key
	if !n.cacheOnly { // a download that only fills the cache must not block deletion
		defer s.Hold(key)()
	}
	var source atomic.Pointer[string]
	source.Store(&from)
	fetch := func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		began := time.Now()
		object, err := k.fetch(ctx, key, sum, *source.Load())
		if err == nil && time.Since(began) >= fetchNextAfter {
			// Switch to the controller that delivered, so later objects avoid the same delay.
			source.Store(k.source.Load())
		}
		return object, err
	}
	manifest, err := s.Get(key, key.ID)
	if err != nil {
		if manifest, err = fetch(ctx, key.ID); err != nil {
			return err
		}
	}
	// What the download may delete to make room depends on why the bundle is wanted:
	//   - A bundle that is only cached can replace only other cached bundles.
	//   - Results that a host also stores must fit into free space.
	//   - Files that a job needs, and results that no host has, can replace unprotected bundles, and
	//     are exempt from the owner's storage limit (share).
	begin := s.Begin
	_, share := k.c.Table().Settings().BundleLimits()
	switch {
	case n.cacheOnly:
		begin = s.BeginCacheOnly
	case n.value == secondCopy:
		begin = s.BeginWithoutEviction
	default:
		share = 0
	}
	missing, err := begin(ctx, key.Owner, manifest, share)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	// Each download takes pullWorkers/workers units of the semaphore, so that workers downloads run
	// at once. Unlike a fixed limit, this lets a caller raise workers while the loop runs.
	turns := semaphore.NewWeighted(pullWorkers)
	for _, ref := range missing {
		weight := pullWorkers / workers.Load()
		if turns.Acquire(ctx, weight) != nil {
			break // Wait or Sync returns the error
		}
		group.Go(func() error {
			defer turns.Release(weight)
			// A single worker means low priority: sleep for as long as each download took, to use
			// the link only half the time.
			if weight == pullWorkers {
				began := time.Now()
				defer func() { _ = clock.Sleep(ctx, time.Since(began)) }()
			}
			if err := k.transfers.Acquire(ctx, 1); err != nil {
				return err
			}
			defer k.transfers.Release(1)
			if s.Has(key, ref.Sum) {
				return nil // fetched meanwhile for another bundle
			}
			object, err := fetch(ctx, ref.Sum)
			if errors.Is(err, store.ErrMissing) {
				return nil // keep fetching the other objects; Sync reports the missing one
			}
			if err != nil {
				return err
			}
			return s.PutChecked(ctx, key, ref.Sum, object)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// Copying a finished job's results to this controller must not postpone their expiry.
	if n.value != inUse {
		s.Backdate(key, n.since)
	}
	return s.Sync(key)
}
