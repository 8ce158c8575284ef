package bundling

import (
	"context"
	"errors"

	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/model"
)

// MissingBundles implements api.ResultsBackend.
func (k *Keeper) MissingBundles(ctx context.Context, owner string, ids []bundle.Sum) (missing []bundle.Sum, err error) {
	asked := make([]need, len(ids))
	for i, id := range ids {
		asked[i].key = keyOf(owner, id)
	}
	c := k.census(ctx, asked)
	for _, n := range c.fewer(1, k.c.Members()) {
		missing = append(missing, n.key.ID)
	}
	if len(missing) > 0 && len(c.counts) < majority(len(k.c.Voters())) {
		return nil, errors.New("too few controllers have responded")
	}
	return missing, nil
}

// storedResults returns the bundle with the stored results of a job, which can be nil.
func storedResults(j *model.Job) (store.Key, bool) {
	if j == nil || j.Work == nil || j.Work.Stored == nil || j.Work.Stored.Bundle == nil {
		return store.Key{}, false
	}
	id, err := bundle.ParseSum(j.Work.Stored.Bundle.ID)
	return keyOf(j.OwnerKey(), id), err == nil
}

// recorded ends the lease of the results that the lease table has of a job. Otherwise a job that saves often would
// fill its share with the versions of the last minutes.
func (k *Keeper) recorded(j *model.Job) {
	k.changed.Store(true)
	if key, ok := storedResults(j); ok {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.leases, key)
	}
}

// replaced reports whether a bundle has results of which the job has stored a newer version. It must be evicted
// before the last version of any job.
func (k *Keeper) replaced(n need) bool {
	key, _ := storedResults(k.c.Table().Job(n.job))
	return n.results && key != n.key
}
