package workdir

import (
	"context"
	"time"

	"rcd/internal/disk/room"
)

// KeepForCaching exempts a fetched directory from precautionary eviction until release is called,
// because its results are uploaded to the cache only after the fetch.
func (d *Dirs) KeepForCaching(directory uint64) (release func()) {
	d.caching.Store(directory, true)
	return func() {
		d.caching.Delete(directory)
		d.released.Store(time.Now().UnixNano())
	}
}

// freeFetched removes fetched directories, oldest first, until the goal is reached.
// It skips those passed to KeepForCaching.
func (r *relief) freeFetched(ctx context.Context, goal room.Space) {
	r.each(ctx, goal, func(e entry) bool {
		if _, caching := r.caching.Load(e.job); caching {
			return false
		}
		return r.removeFetched(ctx, e)
	})
}

// freeAnyFetched is like freeFetched, but skips nothing.
func (r *relief) freeAnyFetched(ctx context.Context, goal room.Space) {
	r.each(ctx, goal, func(e entry) bool { return r.removeFetched(ctx, e) })
}

// removeFetched removes a directory if it is fetched. The controllers get no notice, because the
// owner has a copy too.
func (r *relief) removeFetched(ctx context.Context, e entry) (removed bool) {
	if !r.informed() || readOrigin(e.path).Fetched == "" || r.stateOf(e, r.measure(ctx, e)) != fetched {
		return false
	}
	return r.currentState(ctx, e) == fetched && r.remove(e, causeFetched)
}
