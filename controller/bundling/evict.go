package bundling

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"rcd/controller/api"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
)

// evictStep is the maximum number of bundles whose eviction one Raft command records.
const evictStep = 1000

// BeginNeededBundle implements api.BundleBackend. It starts an upload that an unfinished job
// needs. If necessary, it makes room by evicting bundles marked need.optional.
func (k *Keeper) BeginNeededBundle(ctx context.Context, owner string, manifest []byte) ([]bundle.Sum, error) {
	_, share := k.c.Table().Settings().BundleLimits()
	from := reserveFrom
	if slices.ContainsFunc(*k.needed.Load(), func(n need) bool { return n.optional }) {
		// Reserve space on the followers even for a small bundle. If a follower is full, it must
		// report that now, while this function can still evict something.
		from = 1
	}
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
	return k.begin(ctx, owner, manifest, terms{share: share}, from)
}

// plan returns the optional bundles that must be evicted for a bundle to fit on a quorum. ok is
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

// giveUp records in the cluster state that the given optional bundles are evicted. The controllers
// may delete them only after that.
func (k *Keeper) giveUp(ctx context.Context, victims []store.Key) error {
	byOwner := map[store.Owner][]string{}
	for _, key := range victims {
		byOwner[key.Owner] = append(byOwner[key.Owner], key.ID.String())
	}
	for owner, ids := range byOwner {
		slices.Sort(ids)
		for part := range slices.Chunk(slices.Compact(ids), evictStep) {
			k.config.Logger.Info("evicting saved files that their hosts also have", "bundles", len(part))
			if err := k.c.Propose(ctx, &command.ResultsEvict{Owner: owner.String(), Evicted: part}); err != nil {
				return fmt.Errorf("record an eviction: %w", err)
			}
		}
	}
	return nil
}
