//go:build unix

package unpack

import (
	"testing"

	"rcd/internal/files/bundle"
)

func draftPart(data string, entries ...bundle.Entry) Part {
	manifest, stored := build(data, entries...)
	return Part{Manifest: manifest, Source: stored.open}
}

// newTestDraft returns a draft with at most limit entries.
func newTestDraft(t *testing.T, from Part, limit int) *Draft {
	t.Helper()
	d, err := NewDraft(t.Context(), from, t.TempDir(), nil, func(bundle.Entry) bool {
		limit--
		return limit >= 0
	})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestACompletedDraftEqualsAFreshExtraction(t *testing.T) {
	executable, touched, undated := file("d/a", 1), file("d/a", 1), dir("d")
	executable.Mode, touched.Modified, undated.Modified = 0o755, 5e9, 0
	bundles := map[string]Part{
		"the original":       draftPart("abc", dir("d"), file("d/a", 1), file("d/b", 2)),
		"other contents":     draftPart("xbc", dir("d"), file("d/a", 1), file("d/b", 2)),
		"other offsets":      draftPart("abc", dir("d"), file("d/0", 2), file("d/a", 1)),
		"other sizes":        draftPart("abc", dir("d"), file("d/a", 3), file("d/b", 0)),
		"another mode":       draftPart("abc", dir("d"), executable, file("d/b", 2)),
		"another time":       draftPart("abc", undated, touched, file("d/b", 2)),
		"two objects":        draftPart("abcd", dir("d"), file("d/a", 1), file("d/b", 3)),
		"another 2nd object": draftPart("abcx", dir("d"), file("d/a", 1), file("d/b", 3)),
		"a file for d":       draftPart("abc", file("d", 3)),
		"a link for d":       draftPart("abc", link("d", "e"), dir("e"), file("e/a", 1), file("e/b", 2)),
		"nothing":            draftPart(""),
	}
	for newName, to := range bundles {
		fresh := t.TempDir()
		if err := Tree(t.Context(), to.Manifest, to.Source, fresh, Options{}); err != nil {
			t.Fatal(err)
		}
		want := describe(t, fresh)
		for oldName, from := range bundles {
			for _, limit := range []int{2, 10} {
				d := newTestDraft(t, from, limit)
				err := d.Complete(t.Context(), to, Options{})
				if got := describe(t, d.dir); err != nil || got != want {
					t.Errorf("%d entries of %s, completed with %s: %v\n%s\nwant:\n%s", limit, oldName, newName, err, got, want)
				}
			}
		}
	}
}

func TestCompletingADraftWritesOnlyChangedObjects(t *testing.T) {
	files := []bundle.Entry{file("a", 3), file("b", 3), file("c", 3)}
	var written int64
	options := Options{Progress: func(n int64) error { written += n; return nil }}
	err := newTestDraft(t, draftPart("aaabbbccc", files...), 10).Complete(t.Context(), draftPart("aaaxxxccc", files...), options)
	if err != nil || written != 3 {
		t.Errorf("wrote %d bytes, want 3: %v", written, err)
	}
}

func TestADraftDoesNotHideAnInvalidBundle(t *testing.T) {
	a := file("d/a", 0)
	for name, to := range map[string]Part{
		"a duplicate":         draftPart("", dir("d"), a, a),
		"a missing parent":    draftPart("", a),
		"a file below a link": draftPart("", link("d", "."), a),
		"surplus data":        draftPart("x", dir("d"), a),
	} {
		if newTestDraft(t, draftPart("", dir("d"), a), 10).Complete(t.Context(), to, Options{}) == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}
