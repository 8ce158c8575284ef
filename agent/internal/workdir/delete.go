package workdir

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/wire"
)

// Delete removes the directories of all of a job's attempts, at the request of its owner or an
// administrator. With order.Unfetched, it removes only one. It returns a wire.HostDeletion state and
// the number of bytes freed. It works on a full disk, and can take minutes.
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
	case order.Unfetched && len(dirs) > 1:
		d.Log.Warn("refused to delete one of several directories with the same lease; rc files ID --delete deletes them all", "job", order.Directory, "lease", order.Lease)
		return wire.DeletionFailed, 0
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
		_ = d.notifyRemoval(ctx, e)
		size := sizeBelow(ctx, e.path)
		switch {
		case !isDir(e.path): // deleted concurrently, while notifyRemoval had dropped the lock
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
	if order.Unfetched {
		return d.unfetchedToDelete(order)
	}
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
