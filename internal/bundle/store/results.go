package store

import (
	"context"
	"fmt"
	"os"
	"slices"

	"rcd/internal/bundle"
)

// With Options.HalfForResults, the results of jobs leave half of the room to the files of submits.

// countResults counts a bundle that is added (1) or removed (-1); mu is held.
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

// resultsFit reports whether all results, and those of an owner, are within their halves; mu is held.
func (s *Store) resultsFit(a *account, d disk, share int64) bool {
	return s.results <= d.limit/2 && a.results <= share/2
}

// evictResults removes idle results until resultsFit, unless that cannot be enough. It returns the idle bundles that
// remain; mu is held.
func (s *Store) evictResults(owner Owner, d *disk, share int64, idle []*entry) ([]*entry, error) {
	results := slices.DeleteFunc(slices.Clone(idle), func(e *entry) bool { return !e.results })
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
	// As in evict, owners with more than a quarter of the room come first.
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

// BeginOffer is Begin for a bundle that only saves a later upload. It evicts only other offers, and is evicted
// before all else, until its next use.
func (s *Store) BeginOffer(ctx context.Context, owner Owner, manifest []byte, share int64) ([]bundle.Ref, error) {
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

// DeleteOffers deletes the offers of an owner from a store without Options.Needed.
func (s *Store) DeleteOffers(owner Owner) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, e := range s.bundles {
		if key.Owner == owner && e.cacheOnly {
			s.remove(e)
		}
	}
}

// cacheOnlyMode is the mode of an offer's manifest, which older builds ignore.
const cacheOnlyMode = 0o400

// setCacheOnly changes the mark of BeginOffer; mu is held.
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
