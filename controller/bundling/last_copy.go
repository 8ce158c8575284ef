package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"rcd/controller/api"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
)

// retainedOf returns the bundles that hold finished jobs' unexpired results, least valuable first.
// It omits duplicates and the bundles in needed.
func (k *Keeper) retainedOf(table Table, needed []need) (list []need) {
	local, nowMS := time.Now(), k.c.Now().UnixMilli()
	for _, b := range table.KeptResults(nowMS) {
		id, err := bundle.ParseSum(b.ID)
		if err != nil { // impossible: the lease table has validated the ID
			continue
		}
		// Convert from cluster time to the local clock, which the store uses.
		since := local.Add(time.Duration(b.SinceMS-nowMS) * time.Millisecond)
		n := need{key: keyOf(b.Owner, id), job: b.Job.Number, results: true, value: secondCopy, since: since}
		if b.Last {
			n.value = lastCopy
		}
		list = append(list, n)
	}
	slices.SortStableFunc(list, func(a, b need) int { return int(a.value - b.value) })
	// Jobs with identical results share a bundle. Keep its most valuable entry.
	best := map[store.Key]uint64{}
	for _, n := range list {
		best[n.key] = n.job
	}
	return without(slices.DeleteFunc(list, func(n need) bool { return best[n.key] != n.job }), needed)
}

// value ranks bundles by how costly they would be to lose, lowest first.
type value int8

const (
	secondCopy value = iota - 2 // a host or the owner also has the files
	lastCopy                    // only the controllers have the files
	inUse                       // an unfinished job needs it; the zero value
)

// CheckBundle implements api.BundleBackend. It returns nil if a quorum has the bundle on disk. It
// marks the bundle as used, so that a concurrent eviction based on older cluster state skips it.
func (k *Keeper) CheckBundle(ctx context.Context, owner string, id bundle.Sum) error {
	key := keyOf(owner, id)
	// Fail if the leader declined the bundle because it exceeds the owner's storage limit. The
	// quorum check below is not enough, because followers may have stored the bundle without
	// enforcing that limit.
	if errors.Is(k.whyDeclined(key), store.ErrShare) {
		return fmt.Errorf("%w: they are beyond the share of their owner; keep them on the host", api.ErrBundleMissing)
	}
	all := k.keepOn(ctx, k.c.Voters(), key, terms{noLease: true})
	switch {
	case isStored(all, len(all)):
		return nil
	case accepted(all) < majority(len(all)):
		return errFewResponses
	}
	return fmt.Errorf("%w; keep them on the host", api.ErrBundleMissing)
}

// whyDeclined returns the error with which this controller failed, for lack of space, to fetch
// results that a host also stores. It returns nil for any other bundle.
func (k *Keeper) whyDeclined(key store.Key) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.declined[key]
}
