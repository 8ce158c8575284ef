package workdir

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/wire"
)

// deleteGroup is how many orders notify the controllers concurrently, and so share Raft log entries.
// A client keeps that many idle connections. Other cleanup can run between two groups.
const deleteGroup = 12

// DeleteAll removes the directories of all attempts of each order's job, at the request of its owner
// or an administrator. With DeleteOrder.Unfetched, it removes only one. For each order in turn, it
// calls report with a wire.HostDeletion state and the number of bytes freed. It uses release instead
// of Config.Release. It works on a full disk, and can take minutes.
func (d *Dirs) DeleteAll(ctx context.Context, orders []wire.DeleteOrder, release ReleaseFunc, report func(state string, freed int64)) {
	paths := sync.OnceValue(d.pathsByNumber) // not before the lock is held, which can take minutes
	for group := range slices.Chunk(orders, deleteGroup) {
		unlock, err := d.lockRemoval(ctx)
		if err != nil {
			for range group {
				report(wire.DeletionFailed, 0)
			}
			continue
		}
		dirs, states := make([][]entry, len(group)), make([]string, len(group))
		for i, order := range group {
			dirs[i], states[i] = d.deletable(order, d.entriesAt(paths()[order.Directory]))
		}
		// Tell the controllers that their copies are now the last. Delete even if that fails, so that
		// an outage cannot keep the disk full.
		_ = d.notifyRemoval(ctx, release, slices.Concat(dirs...)...)
		for i, order := range group {
			state, freed := states[i], int64(0)
			d.deleteInputs(ctx, order)
			if len(dirs[i]) > 0 {
				state, freed = d.deleteDirectories(ctx, order, dirs[i])
			}
			// The cache may contain results of any attempt. Clear them after the directories are
			// gone, so that they cannot be cached again.
			d.cache.DeleteCacheOnly(cacheKey(d.Table().Cluster, order.Owner, bundle.Sum{}).Owner)
			report(state, freed)
		}
		unlock()
	}
}

// deletable returns the directories that an order deletes, out of those with its job number. If
// there are none, state says why.
func (d *Dirs) deletable(order wire.DeleteOrder, numbered []entry) (dirs []entry, state string) {
	dirs = slices.DeleteFunc(numbered, func(e entry) bool { return !d.isOrdered(order, e.path) })
	switch {
	case len(dirs) == 0:
		return nil, wire.DeletionNothing
	case order.Unfetched && len(dirs) > 1:
		d.Log.Warn("refused to delete one of several directories with the same lease; rc files ID --delete deletes them all", "job", order.Directory, "lease", order.Lease)
		return nil, wire.DeletionFailed
	case slices.ContainsFunc(dirs, d.needed):
		return nil, wire.DeletionInUse
	}
	return dirs, ""
}

// isOrdered reports whether an order covers a directory that has its job number.
func (d *Dirs) isOrdered(order wire.DeleteOrder, dir string) bool {
	if order.Unfetched {
		// The lease must match, because a later attempt's files are not those that the caller has
		// seen listed.
		permitted := order.Admin || d.isOwnedBy(dir, order.Owner)
		return permitted && d.listedLease(dir) == order.Lease
	}
	o, cluster := readOrigin(dir), d.Table().Cluster
	return cmp.Or(o.Cluster, cluster) == cluster && cmp.Or(o.Owner, order.Owner) == order.Owner
}

// deleteInputs removes the copies of a job's uploaded files that are outside its directories.
func (d *Dirs) deleteInputs(ctx context.Context, order wire.DeleteOrder) {
	if id, err := bundle.ParseSum(order.Bundle); err == nil {
		cached := cacheKey(d.Table().Cluster, order.Owner, id)
		_ = d.cache.Delete(ctx, func(key store.Key) bool { return key == cached }) // cannot fail without Options.Needed
	}
	// A draft may contain the job's files. This follows the cache, from which drafts are extracted.
	d.removeDrafts(func(s *draft) bool { return s.key.owner == order.Owner })
}

// deleteDirectories removes the directories of one order. The caller holds d.removing.
func (d *Dirs) deleteDirectories(ctx context.Context, order wire.DeleteOrder, dirs []entry) (state string, freed int64) {
	defer d.counter.forget(order.Directory)
	defer func() { d.released.Store(time.Now().UnixNano()) }()
	why := causeOwner
	if order.Admin {
		why = causeAdmin
	}
	for _, e := range dirs {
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
