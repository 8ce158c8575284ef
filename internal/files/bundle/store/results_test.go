package store

import (
	"errors"
	"testing"

	"rcd/internal/files/bundle"
)

func resultsOf(owner Owner, letters string) tree {
	return treeWith(bundle.Manifest{Results: true}, owner, letters)
}

// withResults returns the store of a controller. In a share, a manifest counts as half a unit.
func withResults(t *testing.T, limit, share int64) *fixture {
	f := newFixture(t)
	f.options.HalfForResults, f.limit, f.share = true, limit, share
	f.reopen()
	return f
}

func TestResultsTakeAtMostHalfOfAShare(t *testing.T) {
	f := withResults(t, 90, 12)
	first, second, files := resultsOf(ann, "abcd"), resultsOf(ann, "ef"), treeOf(ann, "ghij")
	f.refuses(resultsOf(ann, "abcdef"), ErrShare)
	f.add(first)
	f.needed[first.key] = true
	f.reopen()
	f.refuses(second, ErrShare)
	edited, ofBob := resultsOf(ann, "abce"), resultsOf(bob, "abcd")
	f.add(edited) // shared objects count once
	f.add(ofBob)
	f.add(files)
	f.has("1111", first, edited, ofBob, files)

	f.needed[first.key] = false
	third := resultsOf(ann, "klm")
	f.add(third)
	f.has("00111", first, edited, ofBob, files, third)
}

func TestResultsTakeAtMostHalfOfTheSpace(t *testing.T) {
	f := withResults(t, 12, 0)
	files, first, second := treeOf(ann, "xyz"), resultsOf(ann, "abcd"), resultsOf(bob, "ab")
	f.add(files)
	f.add(first)
	f.needed[first.key] = true
	f.refuses(second, ErrNoRoom)
	more := treeOf(bob, "ab")
	f.add(more)
	f.has("1101", files, first, second, more)

	f.needed[first.key] = false
	f.add(second)
	f.has("1011", files, first, second, more)
}

func TestACacheHasAllItsRoomForResults(t *testing.T) {
	f := newFixture(t)
	f.limit = 5
	results := resultsOf(ann, "abcd")
	f.add(results)
	f.has("1", results)
}

func TestTheResultsOfASweepDisplaceItsOwnFirst(t *testing.T) {
	for name, share := range map[string]int64{"above the share": 15, "above the space": 0} {
		t.Run(name, func(t *testing.T) {
			f := withResults(t, 20, share)
			model, other, first, second := resultsOf(bob, "m"), resultsOf(OwnerOf("eve"), "n"), resultsOf(ann, "abcd"), resultsOf(ann, "efgh")
			for _, b := range []tree{model, other, first, second} {
				f.add(b)
			}
			f.has("1101", model, other, first, second)
		})
	}
}

func TestReplacingEvictsOnlyDemotedBundles(t *testing.T) {
	f := withResults(t, 90, 12)
	old, next := resultsOf(ann, "abcd"), resultsOf(ann, "efgh")
	f.add(old)
	if _, err := f.BeginReplacing(t.Context(), ann, next.manifest, 12*unit); !errors.Is(err, ErrShare) {
		t.Errorf("beside an idle bundle: %v", err)
	}
	f.Demote(old.key)
	if _, err := f.BeginReplacing(t.Context(), ann, next.manifest, 12*unit); err != nil {
		t.Errorf("beside a demoted bundle: %v", err)
	}
	f.has("0", old)
}

func TestADemotedBundleIsEvictedFirst(t *testing.T) {
	for name, c := range map[string]struct {
		limit int64
		of    func(Owner, string) tree
	}{"results": {12, resultsOf}, "files": {6, treeOf}} {
		t.Run(name, func(t *testing.T) {
			f := withResults(t, c.limit, 0)
			old, usedAgain, replaced, next := c.of(ann, "abc"), c.of(ann, "d"), c.of(bob, "e"), c.of(ann, "f")
			f.add(old)
			f.reopen() // its last use is now only a time
			f.add(usedAgain)
			f.add(replaced)
			f.Demote(usedAgain.key)
			f.Demote(replaced.key)
			f.Touch(usedAgain.key)
			f.add(next)
			f.has("1101", old, usedAgain, replaced, next)
		})
	}
}

func TestAnOfferEvictsOnlyOffersAlsoAfterARestart(t *testing.T) {
	f := withResults(t, 90, 12)
	stored, offer := resultsOf(ann, "ab"), resultsOf(ann, "cd")
	f.add(stored)
	f.Demote(stored.key)
	if _, err := f.BeginCacheOnly(t.Context(), ann, resultsOf(ann, "efghi").manifest, 12*unit); !errors.Is(err, ErrShare) {
		t.Errorf("an offer without free room: %v", err)
	}
	if _, err := f.BeginCacheOnly(t.Context(), ann, offer.manifest, 12*unit); err != nil {
		t.Fatal(err)
	}
	again, err := Open(t.Context(), f.Store.options)
	if err == nil {
		_, err = again.BeginCacheOnly(t.Context(), ann, resultsOf(ann, "xyz").manifest, 12*unit)
	}
	if err != nil || again.Has(offer.key, offer.key.ID) || !again.Has(stored.key, stored.key.ID) {
		t.Errorf("the next offer has not replaced only the first: %v", err)
	}
}
