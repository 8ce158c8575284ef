package files

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/client"
	"rcd/internal/codec"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/model"
	"rcd/wire"
)

// sweep is a controller with a finished array, a-1, that answers only in pages. Each member has
// written the file out.
type sweep struct {
	members int
	size    int  // of each file
	stored  bool // the controllers have the results
	// change, if not nil, alters an answer in a page of so many jobs.
	change func(answer *wire.JobResults, jobs int)

	mu       sync.Mutex // guards the fields below
	requests []string   // their paths
	largest  int        // the size of the largest page
}

func (s *sweep) contents(id string) []byte { return bytes.Repeat([]byte(id), s.size)[:s.size] }

func (s *sweep) work() *wire.Work {
	if s.stored {
		return &wire.Work{Hosts: []string{"box"}, Stored: &wire.StoredResults{Files: 1, Complete: true}}
	}
	return &wire.Work{Hosts: []string{"box"}}
}

func (s *sweep) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body bytes.Buffer
	switch r.URL.Path {
	case "/v1/arrays/a-1/members":
		array := wire.ArrayMembers{Array: wire.Array{ID: "a-1", Size: s.members}}
		for i := range uint64(s.members) {
			array.Members = append(array.Members, wire.ArrayMember{JobID: model.JobID(i + 1), FinishedAt: new(time.Time), Work: s.work()})
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(&body).Encode(array)
	case "/v1/results/read":
		var page wire.ResultsPageRequest
		_ = json.NewDecoder(r.Body).Decode(&page)
		for _, q := range page.Jobs {
			answer := s.answer(q)
			if s.change != nil {
				s.change(&answer, len(page.Jobs))
			}
			_ = codec.WriteMessage(&body, answer, wire.MaxJobResults)
		}
	case "/v1/hosts":
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(&body).Encode(map[string][]wire.Host{"hosts": {{Name: "box"}}})
	default:
		w.WriteHeader(http.StatusTeapot)
	}
	s.mu.Lock()
	s.requests, s.largest = append(s.requests, r.URL.Path), max(s.largest, body.Len())
	s.mu.Unlock()
	_, _ = body.WriteTo(w)
}

func (s *sweep) answer(q wire.ResultsQuery) wire.JobResults {
	a := wire.JobResults{Job: q.Job, Host: &wire.HostFiles{}, Objects: map[string][]byte{}}
	if q.View {
		a.View, _ = json.Marshal(wire.JobView{Job: wire.Job{ID: q.Job, Kind: "job", State: "succeeded", Results: []string{"out"}, Work: s.work()}})
	}
	entry := bundle.Entry{Path: []byte("out"), Type: bundle.File, Mode: 0o644, Size: int64(s.size)}
	data, small := s.contents(q.Job), q.Small && s.size <= wire.MaxSmallBytes
	if q.List {
		var list bytes.Buffer
		_ = resultlist.Write(&list, func(yield func(bundle.Entry, error) bool) { yield(entry, nil) }, 0)
		a.Host.Listing = list.Bytes()
	}
	if (q.List && small) || len(q.Files) > 0 {
		a.Host.Files = []wire.FileContents{{Path: entry.Path, Data: data}}
	}
	add := func(object []byte, sends bool) bundle.Ref {
		if sends {
			a.Objects[bundle.SumOf(object).String()] = object
		}
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	manifest := bundle.Manifest{Lists: []bundle.Ref{add(bundle.EncodeList([]bundle.Entry{entry}), q.Stored != "")}}
	for object := range slices.Chunk(data, bundle.MaxObject) {
		manifest.Data = append(manifest.Data, add(object, (q.Stored != "" && small) || len(q.Objects) > 0))
	}
	if q.Stored != "" {
		a.Layer = &model.Layer{Parts: []model.LayerPart{{Job: q.Job, Bundle: add(manifest.Encode(), true).Sum.String()}}}
	}
	return a
}

func (s *sweep) connect(t *testing.T) *client.Client {
	t.Helper()
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret", Submitter: "ada"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fetch lists and downloads the array. It returns the members whose files were delivered, in no order.
func (s *sweep) fetch(t *testing.T) (_ *List, delivered []string) {
	t.Helper()
	l, err := OfArray(t.Context(), s.connect(t), "a-1", Query{Path: ".", Contents: true})
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	err = Download(t.Context(), l.Files, func(i int, data []byte) error {
		mu.Lock()
		defer mu.Unlock()
		delivered = append(delivered, l.Files[i].JobID)
		if !bytes.Equal(data, s.contents(l.Files[i].JobID)) {
			return fmt.Errorf("the file of %s has the contents %.20q", l.Files[i].JobID, data)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return l, delivered
}

func TestRequestsGrowWithBytesAndNotWithMembers(t *testing.T) {
	for _, stored := range []bool{false, true} {
		for _, c := range []struct{ members, size, requests, delivered int }{
			{200, 10, 2, 200},
			{1200, 10, 4, 1200},
			{40, 200_000, 4, 40},
			{2, 3 << 20, 4, 2},
			{2, maxPagedBytes + 1, 2, 0},
		} {
			s := &sweep{members: c.members, size: c.size, stored: stored}
			l, delivered := s.fetch(t)
			if len(l.Files) != c.members || len(delivered) != c.delivered || len(s.requests) != c.requests || s.largest > wire.MaxPageBytes {
				t.Errorf("%+v, stored %t: listed %d and delivered %d in %d requests of up to %d bytes",
					c, stored, len(l.Files), len(delivered), len(s.requests), s.largest)
			}
		}
	}
}

func TestJobsThatFindNoRoomInAPageGetAShorterOne(t *testing.T) {
	s := &sweep{members: 40, size: 10, change: func(a *wire.JobResults, jobs int) {
		if jobs > 10 {
			*a = wire.JobResults{Job: a.Job, Full: true}
		}
	}}
	if _, delivered := s.fetch(t); len(delivered) != 40 || len(s.requests) != 8 {
		t.Errorf("delivered %d files with %q, want 40 with pages of 40, 20 and 10 jobs", len(delivered), s.requests)
	}
}

func TestContentsThatDoNotMatchTheListingAreNotDelivered(t *testing.T) {
	for _, stored := range []bool{false, true} {
		for _, size := range []int{10, wire.MaxSmallBytes + 1} {
			s := &sweep{members: 2, size: size, stored: stored}
			s.change = func(a *wire.JobResults, _ int) {
				if a.Job == "j-1" && len(a.Host.Files) > 0 {
					a.Host.Files[0].Data = a.Host.Files[0].Data[1:]
				}
				if sum := bundle.SumOf(s.contents("j-1")).String(); a.Objects[sum] != nil {
					a.Objects[sum] = make([]byte, size)
				}
			}
			if _, delivered := s.fetch(t); !slices.Equal(delivered, []string{"j-2"}) {
				t.Errorf("stored %t, %d bytes: delivered %q, want only j-2", stored, size, delivered)
			}
		}
	}
}

func TestAPageExplainsMissingMembersWithoutLosingTheOthers(t *testing.T) {
	s := &sweep{members: 30, size: 10, change: func(a *wire.JobResults, _ int) {
		if a.Job == "j-1" {
			a.Host = &wire.HostFiles{Deleted: "the disk was full"}
		} else if a.Job != "j-2" {
			a.Host = &wire.HostFiles{Refused: &wire.Error{Code: codeHostSilent}}
		}
	}}
	l, delivered := s.fetch(t)
	warnings := strings.Join(l.ShortWarnings(), "\n")
	if !l.Incomplete || !strings.Contains(warnings, "the disk was full") || !strings.Contains(warnings, "host box is unreachable") {
		t.Errorf("got the warnings %q, want both reasons", warnings)
	}
	if !slices.Equal(delivered, []string{"j-2"}) || len(s.requests) != 3 {
		t.Errorf("delivered %q with %q, want j-2 with one page and one list of hosts", delivered, s.requests)
	}
}

func TestAnOutageDuringAPageHasNoUnknownOutcome(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret", RetryTimeout: 200 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = Views(t.Context(), c, []string{"j-1"}, Query{})
	if outage, failed := errors.AsType[*client.OutageError](err); !failed || outage.Unknown {
		t.Errorf("got %v, want the outage of a read", err)
	}
}

func TestAListingHoldsALimitedAmountOfContents(t *testing.T) {
	r := newReader((&sweep{size: 10}).connect(t), Query{Contents: true})
	r.held = maxPrefetched - 1
	for _, id := range []string{"j-1", "j-2"} {
		if err := r.prefetch(t.Context(), []wire.ResultsQuery{{Job: id, List: true}}); err != nil {
			t.Fatal(err)
		}
	}
	if first, second := r.job("j-1").files, r.job("j-2").files; len(first) != 1 || len(second) != 0 {
		t.Errorf("holds %q and %q, want only the file that reaches the limit", first, second)
	}
}
