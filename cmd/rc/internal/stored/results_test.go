package stored

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"rcd/internal/files/bundle"
	"rcd/model"
)

// cluster has results in objects of four bytes.
type cluster struct {
	layer   model.Layer
	objects map[string][]byte

	mu      sync.Mutex
	fetched []string
}

func (c *cluster) StoredResults(context.Context, string) (model.Layer, error) { return c.layer, nil }

var errLost = errors.New("lost")

func (c *cluster) ResultsObject(_ context.Context, _ string, _ model.LayerPart, sum string) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.objects[sum] == nil {
		return nil, errLost
	}
	c.fetched = append(c.fetched, string(c.objects[sum]))
	return c.objects[sum], nil
}

func (c *cluster) put(object []byte) bundle.Ref {
	c.objects[bundle.SumOf(object).String()] = object
	return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
}

// newCluster stores ranks, whose entries are "dir/", "link>target", "changed=text" or "received~text".
func newCluster(ranks ...string) *cluster {
	c := &cluster{objects: map[string][]byte{}}
	for i, rank := range ranks {
		var entries []bundle.Entry
		var data []byte
		for word := range strings.FieldsSeq(rank) {
			at := strings.IndexAny(word, ">=~")
			switch {
			case at < 0:
				entries = append(entries, bundle.Entry{Path: []byte(strings.TrimSuffix(word, "/")), Type: bundle.Dir, Mode: 0o755})
			case word[at] == '>':
				entries = append(entries, bundle.Entry{Path: []byte(word[:at]), Type: bundle.Link, Target: []byte(word[at+1:])})
			default:
				entries = append(entries, bundle.Entry{Path: []byte(word[:at]), Type: bundle.File, Mode: 0o644, Size: int64(len(word[at+1:])), Received: word[at] == '~'})
				data = append(data, word[at+1:]...)
			}
		}
		m := bundle.Manifest{Lists: []bundle.Ref{c.put(bundle.EncodeList(entries))}}
		for object := range slices.Chunk(data, 4) {
			m.Data = append(m.Data, c.put(object))
		}
		c.layer.Parts = append(c.layer.Parts, model.LayerPart{Job: model.JobID(uint64(i + 1)), Bundle: c.put(m.Encode()).Sum.String()})
	}
	return c
}

func mustOpen(t *testing.T, c *cluster, ranks ...string) *Results {
	t.Helper()
	r, err := Open(t.Context(), c, "j-1", ranks...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestResultsAreAFileSystem(t *testing.T) {
	r := mustOpen(t, newCluster("a/ a/b/ a/b/c=0123456789012345678901234567890123456789xyz a/empty= a.txt=x last>a/b/c"))
	if err := fstest.TestFS(r, "a/b/c", "a/empty", "a.txt"); err != nil {
		t.Error(err)
	}
	for name, want := range map[string]string{".": "a a/b a/b/c a/empty a.txt last", "a": "a a/b a/b/c a/empty", "a/b/c": "a/b/c", "a/c": ""} {
		var got []string
		for e := range r.List(name) {
			got = append(got, string(e.Path))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("List(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestRanksAreMergedAndLinksStayInside(t *testing.T) {
	c := newCluster("abs>/both both=zero d/ d/up>../own0 in>d loop>loop old~zero out>../both own0=zero", "both=one old=one own1=one \xff=one")
	r := mustOpen(t, c)
	for name, want := range map[string]string{"both": "zero", "old": "one", "own0": "zero", "own1": "one", "\xff": "one", "in/up": "zero"} {
		if got, err := fs.ReadFile(r, name); err != nil || string(got) != want {
			t.Errorf("%q has %q, %v; want %q", name, got, err, want)
		}
	}
	for _, name := range []string{"abs", "out", "loop", "both/x", "../both"} {
		if _, err := r.Stat(name); err == nil {
			t.Errorf("%q exists", name)
		}
	}
	if got, _ := fs.ReadFile(mustOpen(t, c, "j-2"), "both"); string(got) != "one" {
		t.Errorf("the second rank alone has %q, want its own file", got)
	}
}

func TestAFileFetchesOnlyItsObjects(t *testing.T) {
	c := newCluster("a=aaaaAA b=bbBBBBb c=c d=ddddDDDD")
	r := mustOpen(t, c)
	c.fetched = nil
	for _, name := range []string{"b", "c"} {
		if _, err := fs.ReadFile(r, name); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(c.fetched)
	if want := []string{"AAbb", "BBBB", "bcdd"}; !slices.Equal(c.fetched, want) {
		t.Errorf("fetched %q, want %q", c.fetched, want)
	}
	delete(c.objects, bundle.SumOf([]byte("ddDD")).String())
	if _, err := fs.ReadFile(r, "d"); !errors.Is(err, errLost) {
		t.Errorf("a file without one of its objects: %v, want the error of the cluster", err)
	}
}
