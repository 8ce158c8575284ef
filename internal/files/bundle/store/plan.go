package store

import (
	"fmt"
	"math"
	"slices"

	"rcd/internal/files/bundle"
)

// shareOn returns an owner's effective limit in bytes: share, capped at three quarters of the
// store. A share of 0 means no limit.
func shareOn(d disk, share int64) int64 {
	if share == 0 {
		return math.MaxInt64
	}
	return min(share, d.limit-d.limit/4)
}

// load is the usage counted against each of four limits, in bytes: the whole store, all results,
// one owner's bundles, and that owner's results.
type load struct{ all, results, own, ownResults int64 }

func (l load) within(most load) bool {
	return l.all <= most.all && l.results <= most.results && l.own <= most.own && l.ownResults <= most.ownResults
}

// tally computes the load of a set of bundles, counting shared objects once.
type tally struct {
	load
	owner            Owner
	refs, resultRefs map[*object]int
}

// count adds a bundle (1) or removes it (-1); Store.mu is held.
func (t *tally) count(e *entry, change int) {
	in := func(refs map[*object]int, all, own *int64) {
		for o := range e.all {
			listed := refs[o] > 0
			refs[o] += change
			if listed == (refs[o] > 0) {
				continue
			}
			*all += int64(change) * o.cost()
			if e.key.Owner == t.owner {
				*own += int64(change) * o.weight()
			}
		}
	}
	in(t.refs, &t.all, &t.own)
	if e.results {
		in(t.resultRefs, &t.results, &t.ownResults)
	}
}

// Plan returns the candidates that must be evicted for manifest to fit, assuming that every bundle
// that is neither needed nor a candidate is evicted too. It does not change the store.
//
// Candidates are chosen in order, starting with owners who use over a quarter of the space for
// results. Plan returns ErrNoRoom if evicting all candidates would not be enough.
func (s *Store) Plan(owner Owner, manifest []byte, share int64, needed map[Key]bool, candidates []Key) (victims []Key, err error) {
	m, err := bundle.DecodeManifest(manifest)
	if err != nil {
		return nil, err
	}
	d, err := s.disk()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.recentFailure(); err != nil {
		return nil, err
	}
	key := Key{owner, bundle.SumOf(manifest)}
	wanted := s.bundles[key]
	// Register the bundle temporarily, so that objects shared with other bundles count once.
	if wanted == nil {
		if wanted, err = s.add(key, int64(len(manifest)), m); err != nil {
			return nil, err
		}
		defer s.remove(wanted)
	}
	share = shareOn(d, share)
	most := load{all: min(d.limit, s.bytes-s.promised+d.free-d.reserve), own: share, results: math.MaxInt64, ownResults: math.MaxInt64}
	if wanted.results {
		most.results, most.ownResults = d.limit/2, share/2
	}
	t := tally{owner: owner, refs: map[*object]int{}, resultRefs: map[*object]int{}}
	for _, e := range s.bundles {
		if needed[e.key] || e == wanted {
			t.count(e, 1)
		}
	}
	if !t.within(most) {
		return nil, fmt.Errorf("%w: the files that are in use leave too little", ErrNoRoom)
	}
	order := s.largeOwnersFirst(candidates, d)
	for _, e := range order {
		t.count(e, 1)
	}
	// Remove candidates until everything fits.
	gone := 0
	for ; !t.within(most); gone++ {
		t.count(order[gone], -1)
	}
	// Put back any whose removal turned out to be unnecessary.
	for _, e := range slices.Backward(order[:gone]) {
		t.count(e, 1)
		if !t.within(most) {
			t.count(e, -1)
			victims = append(victims, e.key)
		}
	}
	return victims, nil
}

// largeOwnersFirst returns the stored bundles among keys, starting with those whose owners use over
// a quarter of the space for results; mu is held.
func (s *Store) largeOwnersFirst(keys []Key, d disk) []*entry {
	var large, small []*entry
	for _, key := range keys {
		switch e := s.bundles[key]; {
		case e == nil:
		case s.owners[key.Owner].results > d.limit/2/4:
			large = append(large, e)
		default:
			small = append(small, e)
		}
	}
	return append(large, small...)
}
