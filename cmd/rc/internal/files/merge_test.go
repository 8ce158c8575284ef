package files

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"testing/fstest"
	"time"

	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/rankcopy"
)

// rankFS is a rank's directory, in which all files or none are unchanged.
type rankFS struct {
	fstest.MapFS
	received bool
}

type rankInfo struct {
	fs.FileInfo
	received bool
}

func (i rankInfo) Received() bool { return i.received }

func (r rankFS) Stat(name string) (fs.FileInfo, error) {
	info, err := r.MapFS.Stat(name)
	return rankInfo{info, r.received}, err
}

func TestAListAndACopyChooseTheSameRank(t *testing.T) {
	for name, c := range map[string]struct {
		ranks []rankcopy.Copy
		want  string
	}{
		"both changed":    {[]rankcopy.Copy{{Modified: 1}, {Modified: 2}}, "0"},
		"one changed":     {[]rankcopy.Copy{{Received: true, Modified: 2}, {Modified: 1}}, "1"},
		"neither changed": {[]rankcopy.Copy{{Received: true, Modified: 1}, {Received: true, Modified: 2}}, "1"},
		"later attempt":   {[]rankcopy.Copy{{Attempt: 1, Modified: 1}, {Attempt: 2, Modified: 2}}, "1"},
		"older save":      {[]rankcopy.Copy{{Attempt: 2, Received: true, Modified: 2}, {Attempt: 1, Modified: 1}}, "0"},
	} {
		l := &List{path: "."}
		var offers []*filecopy.Offer
		for i, version := range c.ranks {
			rank := strconv.Itoa(i)
			e := bundle.Entry{Path: []byte("model"), Type: bundle.File, Modified: version.Modified, Received: version.Received}
			l.add(e, Place{Host: rank, attempt: version.Attempt})
			dir := fstest.MapFS{"model": {Data: []byte(rank), Mode: 0o600, ModTime: time.Unix(0, version.Modified)}}
			offer, err := filecopy.RequestFS(t.Context(), rankFS{dir, version.Received}, "model", filecopy.Options{})
			if err != nil {
				t.Fatal(err)
			}
			offer.Attempt = version.Attempt
			offers = append(offers, offer)
		}
		l.merge()
		if len(l.Files) != 1 || l.Files[0].Host != c.want {
			t.Errorf("%s: listed %+v, want rank %s", name, l.Files, c.want)
		}
		slices.SortStableFunc(offers, func(a, b *filecopy.Offer) int { return int(b.Attempt) - int(a.Attempt) })
		to := filepath.Join(t.TempDir(), "model")
		if _, err := filecopy.PullOffers(t.Context(), offers, "model", to, filecopy.Options{}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(to); err != nil || string(got) != c.want {
			t.Errorf("%s: copied rank %s (%v), want rank %s", name, got, err, c.want)
		}
	}
}

func TestALinkHidesTheDirectoryOfALaterRank(t *testing.T) {
	l := &List{Files: []File{{Path: "last", Target: "step-2"}, {Path: "last", Mode: fs.ModeDir}, {Path: "last/model"}, {Path: "last.txt"}}}
	l.merge()
	if len(l.Files) != 2 || l.Files[0].Target == "" || l.Files[1].Path != "last.txt" {
		t.Errorf("got %+v, want the link and last.txt", l.Files)
	}
}
