package bundling

import (
	"context"
	"maps"
	"slices"

	"rcd/fsm"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/wire"
)

// Purge implements api.BundleBackend. It deletes an owner's stored files from all controllers,
// except those that other jobs and services use.
func (k *Keeper) Purge(ctx context.Context, owner string, ids []string, users []fsm.BundleUser) (left wire.Purge) {
	// Preserve the bundles of the jobs and services in users. Report a job or service under
	// SameFiles if it shares a bundle that was to be deleted, or under OtherFiles if it has other
	// stored bundles.
	keep := map[store.Key]bool{}
	own, s := keysNamed(owner, ids), k.store.Load()
	for _, user := range users {
		keys := keysNamed(owner, user.Bundles)
		for _, key := range keys {
			keep[key] = true
		}
		if slices.ContainsFunc(keys, func(key store.Key) bool { return slices.Contains(own, key) }) {
			left.SameFiles = append(left.SameFiles, user.Name)
		} else if s == nil || slices.ContainsFunc(keys, s.Complete) {
			left.OtherFiles = append(left.OtherFiles, user.Name)
		}
	}
	own = slices.DeleteFunc(own, func(key store.Key) bool { return keep[key] })
	ask := func(ctx context.Context, m member) ([]holding, error) {
		keys := slices.Collect(maps.Keys(keep))
		// Of the bundles to preserve, list only those that the controller m stores. The job history
		// can refer to more bundles than fit in one purge request.
		held, err := m.count(ctx, keys)
		if err != nil {
			return nil, err
		}
		var stored []store.Key
		for i, key := range keys {
			if held[i] != holdsNothing {
				stored = append(stored, key)
			}
		}
		if err := m.purge(ctx, keyOf(owner, bundle.Sum{}).Owner, stored); err != nil {
			return nil, err
		}
		return m.count(ctx, own)
	}
	for _, r := range askAll(ctx, k, k.c.Members(), countWithin, ask, nil) {
		if r.err != nil || slices.Contains(r.value, holdsAll) || slices.Contains(r.value, holdsPart) {
			left.Controllers = append(left.Controllers, r.node)
		}
	}
	slices.Sort(left.Controllers)
	return left
}

func keysNamed(owner string, ids []string) (keys []store.Key) {
	for _, id := range ids {
		if sum, err := bundle.ParseSum(id); err == nil { // the lease table has validated the ID
			keys = append(keys, keyOf(owner, sum))
		}
	}
	return keys
}

func (l local) purge(ctx context.Context, owner store.Owner, keep []store.Key) error {
	s, err := l.k.open(ctx)
	if err != nil {
		return err
	}
	// A job may have stored results since the leader computed keep, and those must survive. So
	// first collect the unprotected bundles, without deleting any, and only then read the cluster
	// state. A new upload stays protected until the cluster state refers to it, so it is either not
	// collected or found by that read.
	chosen := map[store.Key]bool{}
	if err := s.Delete(ctx, func(key store.Key) bool {
		chosen[key] = key.Owner == owner && !slices.Contains(keep, key)
		return false
	}); err != nil {
		return err
	}
	table, err := l.k.c.CurrentTable(ctx)
	if err != nil {
		return err
	}
	for _, retained := range l.k.retainedOf(table, nil) {
		delete(chosen, retained.key)
	}
	return s.Delete(ctx, func(key store.Key) bool { return chosen[key] })
}

func (m remote) purge(ctx context.Context, owner store.Owner, keep []store.Key) error {
	_, err := m.call(ctx, "purge", request{key: store.Key{Owner: owner}, body: encodeKeys(keep)})
	return err
}
