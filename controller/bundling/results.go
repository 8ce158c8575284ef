package bundling

import (
	"context"
	"errors"
	"slices"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/model"
)

var errFewResponses = errors.New("too few controllers have responded")

// MissingBundles implements api.BundleBackend. It returns the bundles in ids of which no
// responding controller has a complete copy. If fewer than a quorum responded, it returns an error
// rather than declare any bundle missing.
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
		return nil, errFewResponses
	}
	return missing, nil
}

// storedResults returns the keys of a job's result bundles. j can be nil.
func storedResults(j *model.Job) (keys []store.Key) {
	if j == nil {
		return nil
	}
	for _, b := range j.Work.Bundles() {
		if id, err := bundle.ParseSum(b.ID); err == nil {
			keys = append(keys, keyOf(j.OwnerKey(), id))
		}
	}
	return keys
}

// recorded ends the temporary eviction protection of a job's uploaded results once the cluster
// state refers to them. Otherwise a job that saves often would fill its owner's storage limit with
// superseded versions that cannot be evicted yet.
func (k *Keeper) recorded(j *model.Job) {
	k.changed.Store(true)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range storedResults(j) {
		delete(k.leases, key)
	}
}

// replaced reports whether a results bundle has been superseded by a newer version. Superseded
// bundles must be evicted before any job's latest results.
func (k *Keeper) replaced(n need) bool {
	return n.results && !slices.Contains(storedResults(k.c.Table().Job(n.job)), n.key)
}
