package store

import (
	"context"
	"fmt"
	"os"
	"slices"

	"rcd/internal/files/bundle"
)

// With Options.HalfForResults, job results may use only half of the store, leaving the rest for
// uploaded project files.

// countResults updates the results usage when a bundle is added (1) or removed (-1); mu is held.
func (s *Store) countResults(e *entry, change int) {
	if !e.results {
		return
	}
	a := s.owners[e.key.Owner]
	for o := range e.all {
		listed := o.results > 0
		if o.results += change; listed != (o.results > 0) {
			a.results, s.results = a.results+int64(change)*o.weight(), s.results+int64(change)*o.cost()
		}
	}
}

// resultsFit reports whether all results fit in half of the store, and the owner's results fit in
// half of share; mu is held.
func (s *Store) resultsFit(a *account, d disk, share int64) bool {
	return s.results <= d.limit/2 && a.results <= share/2
}

// evictResults evicts idle results until resultsFit is true, and returns the remaining idle
// bundles. It evicts nothing if that goal is unreachable; mu is held.
func (s *Store) evictResults(owner Owner, d *disk, share int64, idle []*entry) ([]*entry, error) {
	results := slices.DeleteFunc(slices.Clone(idle), func(e *entry) bool { return !e.results })
	// Measure what would remain without any idle results, then restore the counts.
	a := s.owners[owner]
	for _, e := range results {
		s.countResults(e, -1)
	}
	all, own := s.results, a.results
	for _, e := range results {
		s.countResults(e, 1)
	}
	switch {
	case own > share/2:
		return nil, fmt.Errorf("%w: %s of the %s for results", ErrShare, Size(own), Size(share/2))
	case all > d.limit/2:
		return nil, fmt.Errorf("%w: results that are in use would take %s in %s, which has %s for them", ErrNoRoom, Size(all), s.options.Dir, Size(d.limit/2))
	}
	for _, e := range results {
		if e.key.Owner == owner && a.results > share/2 {
			d.free += s.remove(e)
		}
	}
	// As in evict, start with demoted bundles and owners who use over a quarter of the space.
	for _, above := range []int64{d.limit / 2 / 4, 0} {
		for _, e := range results {
			if s.results <= d.limit/2 || s.bundles[e.key] != e {
				continue
			}
			if e.demoted || s.owners[e.key.Owner].results > above {
				d.free += s.remove(e)
			}
		}
	}
	return slices.DeleteFunc(idle, func(e *entry) bool { return s.bundles[e.key] != e }), nil
}

// Demote makes a bundle the first to be evicted, until its next use.
func (s *Store) Demote(key Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.bundles[key]; e != nil {
		e.demoted = true
	}
}

// BeginCacheOnly is like Begin for a cache-only bundle, whose sole purpose is to speed up a later
// upload. It evicts only other cache-only bundles. Until the bundle is used, it is evicted first.
func (s *Store) BeginCacheOnly(ctx context.Context, owner Owner, manifest []byte, share int64) ([]bundle.Ref, error) {
	missing, err := s.begin(ctx, owner, manifest, share, func(ctx context.Context) (protection, error) {
		inUse, err := s.inUse(ctx)
		return func(e *entry) bool { return !e.cacheOnly || inUse(e) }, err
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.bundles[Key{owner, bundle.SumOf(manifest)}]; e != nil {
		s.setCacheOnly(e, true)
	}
	return missing, err
}

// DeleteCacheOnly deletes an owner's cache-only bundles. The store must not use Options.Needed.
func (s *Store) DeleteCacheOnly(owner Owner) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, e := range s.bundles {
		if key.Owner == owner && e.cacheOnly {
			s.remove(e)
		}
	}
}

// cacheOnlyMode is the file mode that marks a manifest as cache-only. Older builds ignore it.
const cacheOnlyMode = 0o400

// setCacheOnly sets or clears the cache-only flag, in memory and on disk; mu is held.
func (s *Store) setCacheOnly(e *entry, cacheOnly bool) {
	if e.cacheOnly == cacheOnly {
		return
	}
	e.cacheOnly, e.demoted = cacheOnly, cacheOnly
	mode := os.FileMode(0o600)
	if cacheOnly {
		mode = cacheOnlyMode
	}
	_ = os.Chmod(s.path(e.key.Owner, e.manifest), mode) // matters only after a restart
}

// worth orders bundles for eviction, the lowest first.
func (e *entry) worth() int {
	if e.cacheOnly {
		return -1
	}
	if e.demoted {
		return 0
	}
	return 1
}
