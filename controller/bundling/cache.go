package bundling

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"rcd/controller/api"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
)

// Offers implements api.BundleBackend. It returns the backend to which hosts upload a finished job's
// results in advance, in case the user's next submission contains the same files.
func (k *Keeper) Offers() api.BundleBackend { return bundleCache{k} }

// bundleCache stores job results that a host uploads in case the user's next submission contains
// the same files. It replicates them in the background, so that the submission need not wait for
// replication. No job refers to these bundles, so they are evicted before all others.
type bundleCache struct{ *Keeper }

func (o bundleCache) BeginBundle(ctx context.Context, owner string, manifest []byte) (missing []bundle.Sum, _ error) {
	s, err := o.open(ctx)
	if err != nil {
		return nil, err
	}
	key := keyOf(owner, bundle.SumOf(manifest))
	// If the manifest is already stored, request no objects. The host then calls StoreBundle, which
	// ends the upload, so a host can cancel an upload by sending the manifest again.
	if s.Has(key, key.ID) { // a job may use the bundle, so do not mark it as cache-only
		return nil, nil
	}
	_, share := o.c.Table().Settings().BundleLimits()
	refs, err := s.BeginCacheOnly(ctx, key.Owner, manifest, share)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBundleNoRoom, err)
	}
	for _, ref := range refs {
		missing = append(missing, ref.Sum)
	}
	o.addCacheUpload(s, key)
	return missing, nil
}

func (o bundleCache) PutBundleObject(ctx context.Context, owner string, id, sum bundle.Sum, object []byte) error {
	key := keyOf(owner, id)
	s, err := o.open(ctx)
	if err == nil {
		err = s.Put(ctx, key, sum, object)
	}
	if err != nil {
		if ctx.Err() == nil { // the host retries only interrupted requests
			o.endCacheUpload(key)
		}
		return fmt.Errorf("%w: %w", api.ErrBundleNoRoom, err)
	}
	o.forwardCached(key, sum)
	return nil
}

func (o bundleCache) StoreBundle(_ context.Context, owner string, id bundle.Sum) (api.BundleProgress, error) {
	if awaited := o.endCacheUpload(keyOf(owner, id)); awaited {
		return api.BundleProgress{Stored: true}, nil // the waiting submission replicates the objects
	}
	if s := o.store.Load(); s == nil || !s.Complete(keyOf(owner, id)) {
		return api.BundleProgress{Stored: true}, nil // the host abandoned the upload
	}
	for _, node := range o.c.Voters() {
		if node != o.config.NodeID && !o.c.IsTieBreaker(node) {
			o.c.Spawn(func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, askWithin)
				defer cancel()
				_ = o.member(node).cache(ctx, keyOf(owner, id), o.config.NodeID) // best effort
			})
		}
	}
	return api.BundleProgress{Stored: true}, nil
}

// cacheWait is how long a follower's download into its cache may wait for earlier downloads, which
// run one at a time. After that, the follower skips the download.
const cacheWait = time.Minute

func (l local) cache(ctx context.Context, key store.Key, from string) error {
	s, err := l.k.open(ctx)
	if err != nil {
		return err
	}
	l.k.c.Spawn(func(ctx context.Context) {
		turn, cancel := context.WithTimeout(ctx, cacheWait)
		defer cancel()
		if l.k.caching.Acquire(turn, 1) != nil {
			return
		}
		defer l.k.caching.Release(1)
		var unhurried atomic.Int64
		unhurried.Store(1)
		if !s.Has(key, key.ID) {
			_ = l.k.pull(ctx, s, need{key: key, cacheOnly: true}, from, &unhurried) // best effort
		}
	})
	return nil
}

func (m remote) cache(ctx context.Context, key store.Key, from string) error {
	_, err := m.call(ctx, "offer", request{key: key, terms: terms{from: from}})
	return err
}
