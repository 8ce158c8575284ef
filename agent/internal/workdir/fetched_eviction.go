package workdir

import (
	"context"
	"time"

	"rcd/internal/room"
)

// isFetched reports whether a directory is marked as fetched and not protected. Its files may have
// changed since; removeFetched checks that. A directory that was set aside never counts.
func isFetched(e entry) bool {
	return e.job != 0 && readOrigin(e.path).Fetched != "" && !isProtected(e)
}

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
		return r.informed() && isFetched(e) && r.removeFetched(ctx, e)
	})
}

// freeAnyFetched is like freeFetched, but skips nothing. It must run before last copies are evicted.
func (r *relief) freeAnyFetched(ctx context.Context, goal room.Space) {
	r.each(ctx, goal, func(e entry) bool { return r.informed() && isFetched(e) && r.removeFetched(ctx, e) })
}

// removeFetched removes a fetched directory. If a hold or a copy job has changed the results since
// the fetch, it clears the mark instead.
func (r *relief) removeFetched(ctx context.Context, e entry) (removed bool) {
	_ = r.confirm(ctx, e) // the controllers should know if their copy becomes the cluster's last
	o := readOrigin(e.path)
	if r.hasVersion(ctx, e.path, Version{o.allWork(), o.Fetched}) {
		return r.remove(e, causeFetched)
	}
	if ctx.Err() == nil {
		r.updateOrigin(e.job, func(o *origin) { o.Fetched = "" })
	}
	return false
}
