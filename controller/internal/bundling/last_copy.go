package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"rcd/api"
	"rcd/fsm/command"
	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
)

// evictStep is the maximum number of bundles whose eviction one Raft command records.
const evictStep = 1000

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
		switch {
		case b.Last && b.Outdated:
			n.value = lastSave
		case b.Last:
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
	secondCopy value = iota - 3 // a host also stores the files
	lastSave                    // no host has the files, but they are from rc save and the job has newer ones
	lastCopy                    // no host has the results any more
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

// BeginNeededBundle implements api.BundleBackend. It starts an upload that an unfinished job
// needs. As a last resort, it makes room by evicting last copies: results that no host has.
func (k *Keeper) BeginNeededBundle(ctx context.Context, owner string, manifest []byte) ([]bundle.Sum, error) {
	_, share := k.c.Table().Settings().BundleLimits()
	from := reserveFrom
	if k.hasCandidates() {
		// Reserve space on the followers even for a small bundle. If a follower is full of
		// protected results, it must report that now, while this function can still evict some of
		// them.
		from = 1
	}
	// First try without evicting any results that exist only on the controllers.
	missing, err := k.begin(ctx, owner, manifest, terms{share: share}, from)
	if !errors.Is(err, api.ErrBundleShare) && !errors.Is(err, api.ErrBundleNoRoom) {
		return missing, err
	}
	if err := k.evicting.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer k.evicting.Release(1)
	victims, ok := k.plan(ctx, keyOf(owner, bundle.SumOf(manifest)), manifest, share)
	if !ok {
		return nil, err
	}
	if err := k.giveUp(ctx, victims); err != nil {
		return nil, err
	}
	missing, err = k.begin(ctx, owner, manifest, terms{share: share}, from)
	// If the owner's protected results already exceeded the owner's storage limit, for example
	// because the limit was lowered, the eviction freed only as much as the new bundle adds. The
	// owner is then still over the limit, so retry without it.
	if errors.Is(err, api.ErrBundleShare) {
		return k.begin(ctx, owner, manifest, terms{}, from)
	}
	return missing, err
}

// hasCandidates reports whether BeginNeededBundle has anything to evict as a last resort: results
// that no host has, or bundles marked need.optional.
func (k *Keeper) hasCandidates() bool {
	if retained := *k.retained.Load(); len(retained) > 0 && retained[len(retained)-1].value > secondCopy {
		return true
	}
	return slices.ContainsFunc(*k.needed.Load(), func(n need) bool { return n.optional })
}

// plan returns the protected results that must be evicted for a bundle to fit on a quorum. ok is
// false if no quorum can free enough space.
func (k *Keeper) plan(ctx context.Context, key store.Key, manifest []byte, share int64) (victims []store.Key, ok bool) {
	var plans [][]store.Key
	voters := k.c.Voters()
	ask := func(ctx context.Context, m member) ([]store.Key, error) {
		return m.plan(ctx, key, manifest, terms{share: share})
	}
	// Stop waiting for responses once a majority has accepted or failed, unless a controller would
	// have to evict something. In that case, a slower controller may need fewer evictions.
	enough := func(all []response[[]store.Key]) bool {
		decided := max(accepted(all), len(all)-accepted(all)) >= majority(len(voters))
		return decided && !slices.ContainsFunc(all, func(r response[[]store.Key]) bool { return len(r.value) > 0 })
	}
	for _, r := range askAll(ctx, k, voters, countWithin, ask, enough) {
		if r.err == nil {
			plans = append(plans, r.value)
		}
	}
	if len(plans) < majority(len(voters)) {
		return nil, false
	}
	// Choose the quorum whose members need the fewest evictions.
	slices.SortFunc(plans, func(a, b []store.Key) int { return len(a) - len(b) })
	return slices.Concat(plans[:majority(len(voters))]...), true
}

// giveUp records in the cluster state that the given bundles are evicted. They are results that no
// host has, or bundles marked need.optional. The controllers may delete them only after that.
func (k *Keeper) giveUp(ctx context.Context, victims []store.Key) error {
	byOwner := map[store.Owner][]string{}
	for _, key := range victims {
		byOwner[key.Owner] = append(byOwner[key.Owner], key.ID.String())
	}
	for owner, ids := range byOwner {
		slices.Sort(ids)
		for part := range slices.Chunk(slices.Compact(ids), evictStep) {
			k.config.Logger.Warn("evicting last copies of results for an unfinished job", "bundles", len(part))
			if err := k.c.Propose(ctx, &command.ResultsEvict{Owner: owner.String(), Evicted: part}); err != nil {
				return fmt.Errorf("record an eviction: %w", err)
			}
		}
	}
	return nil
}

// whyDeclined returns the error with which this controller failed, for lack of space, to fetch
// results that a host also stores. It returns nil for any other bundle.
func (k *Keeper) whyDeclined(key store.Key) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.declined[key]
}
