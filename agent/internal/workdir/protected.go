package workdir

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/model"
	"rcd/wire"
)

// The last copy of an unsuccessful job is protected from eviction for model.ProtectedFor; only its
// owner or an administrator can delete it sooner. Otherwise a job that failed because the disk was
// full would immediately lose its checkpoints.

// maxProtectedNamed limits wire.ProtectedJobs.Largest, which is in each heartbeat.
const maxProtectedNamed = 3

// Succeeded records that a job finished successfully, which ends its last copy's protection.
func (d *Dirs) Succeeded(number uint64) {
	d.updateOrigin(number, func(o *origin) { o.Succeeded = o.KeepsAll })
}

func isProtected(e entry) bool {
	if time.Since(e.ended) > model.ProtectedFor {
		return false
	}
	o := readOrigin(e.path)
	return o.KeepsAll && !o.Succeeded
}

// protectedJobs sums up the bytes of protected results by job. It returns nil if there are none.
func protectedJobs(bytes map[uint64]int64) *wire.ProtectedJobs {
	if len(bytes) == 0 {
		return nil
	}
	all := &wire.ProtectedJobs{Jobs: len(bytes)}
	bySize := func(a, b uint64) int { return cmp.Or(cmp.Compare(bytes[b], bytes[a]), cmp.Compare(a, b)) }
	for _, job := range slices.SortedFunc(maps.Keys(bytes), bySize) {
		all.Bytes += bytes[job]
		if len(all.Largest) < maxProtectedNamed {
			all.Largest = append(all.Largest, wire.JobBytes{Job: job, Bytes: bytes[job]})
		}
	}
	return all
}

// Delete removes the directories of all of a job's attempts, at the request of its owner or an
// administrator. It returns a wire.HostDeletion state and the number of bytes freed. It works on a
// full disk, and can take minutes.
func (d *Dirs) Delete(ctx context.Context, order wire.DeleteOrder) (state string, freed int64) {
	unlock, err := d.lockRemoval(ctx)
	if err != nil {
		return wire.DeletionFailed, 0
	}
	defer unlock()
	if id, err := bundle.ParseSum(order.Bundle); err == nil {
		cached := cacheKey(d.Table().Cluster, order.Owner, id)
		_ = d.cache.Delete(ctx, func(key store.Key) bool { return key == cached }) // cannot fail without Options.Needed
	}
	// A draft may contain the job's files. This follows the cache, from which drafts are extracted.
	d.removeDrafts(func(s *draft) bool { return s.key.owner == order.Owner })
	// The cache may contain results of any attempt. Clear them after the directories are gone, so
	// that they cannot be cached again.
	defer d.cache.DeleteCacheOnly(cacheKey(d.Table().Cluster, order.Owner, bundle.Sum{}).Owner)
	dirs := d.directoriesOf(order)
	switch {
	case len(dirs) == 0:
		return wire.DeletionNothing, 0
	case slices.ContainsFunc(dirs, d.needed):
		return wire.DeletionInUse, 0
	}
	defer d.counter.forget(order.Directory)
	defer func() { d.released.Store(time.Now().UnixNano()) }()
	why := causeOwner
	if order.Admin {
		why = causeAdmin
	}
	for _, e := range dirs {
		// Tell the controllers that their copy is now the last. Delete even if that fails, so that
		// an outage cannot keep the disk full.
		_ = d.release(ctx, e)
		size := sizeBelow(ctx, e.path)
		switch {
		case !isDir(e.path): // deleted concurrently, while release had dropped the lock
		case d.remove(e, why):
			freed += size.Bytes
		case d.needed(e):
			return wire.DeletionInUse, freed
		default:
			return wire.DeletionFailed, freed
		}
	}
	return wire.DeletionDone, freed
}

func (d *Dirs) directoriesOf(order wire.DeleteOrder) (dirs []entry) {
	cluster := d.Table().Cluster
	for _, root := range d.Roots() {
		for _, e := range d.list(root) {
			if numberOf(e.path) != order.Directory {
				continue
			}
			if o := readOrigin(e.path); cmp.Or(o.Cluster, cluster) == cluster && cmp.Or(o.Owner, order.Owner) == order.Owner {
				dirs = append(dirs, e)
			}
		}
	}
	return dirs
}
