package fetch

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/internal/codec"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/wire"
)

// pagedArray is a controller with a finished array, a-1, that can start no transfer job. Each member
// has written its ID to the files loss and plot.
type pagedArray struct {
	*Fetcher
	t        *testing.T
	withheld string // a file that no page contains, such as j-2/plot

	mu       sync.Mutex // guards receipts
	receipts []string   // job IDs
}

var (
	pagedMembers = []string{"j-1", "j-2"}
	pagedFiles   = []string{"loss", "plot"}
	pagedTime    = time.Unix(1e9, 0)
)

func newPagedArray(t *testing.T) *pagedArray {
	t.Setenv("RC_JOB_ID", "")
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	a := &pagedArray{t: t}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/arrays/a-1/members", a.serveMembers)
	mux.HandleFunc("POST /v1/results/read", a.servePage)
	mux.HandleFunc("POST /v1/results/fetched", a.serveReceipts)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(wire.Error{Code: "bad_request", Message: "no transfer jobs"})
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	owner, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret", Submitter: "ann"})
	must(t, err)
	t.Cleanup(owner.Close)
	a.Fetcher = &Fetcher{id: "a-1", job: &wire.Job{ID: "j-1"}, owner: owner, ledger: ledger.New(), complete: map[string]bool{}}
	a.Options = Options{Here: t.TempDir(), Progress: func(filecopy.Progress) {}, Note: func(string) {}}
	return a
}

func (a *pagedArray) local(name string) string { return filepath.Join(a.Here, "a-1", name) }

func (*pagedArray) serveMembers(w http.ResponseWriter, _ *http.Request) {
	array := wire.ArrayMembers{Array: wire.Array{ID: "a-1", Size: len(pagedMembers)}}
	for _, id := range pagedMembers {
		array.Members = append(array.Members, wire.ArrayMember{JobID: id, FinishedAt: &pagedTime, Work: &wire.Work{Hosts: []string{"box"}}})
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(array)
}

func (a *pagedArray) servePage(w http.ResponseWriter, r *http.Request) {
	var page wire.ResultsPageRequest
	_ = json.NewDecoder(r.Body).Decode(&page)
	for _, q := range page.Jobs {
		answer := wire.JobResults{Job: q.Job, Host: &wire.HostFiles{}}
		answer.View, _ = json.Marshal(wire.JobView{Job: wire.Job{ID: q.Job, Kind: "job", State: "succeeded", Files: true, Work: &wire.Work{Hosts: []string{"box"}}}})
		var listing bytes.Buffer
		_ = resultlist.Write(&listing, func(yield func(bundle.Entry, error) bool) {
			for _, name := range pagedFiles {
				yield(bundle.Entry{Path: []byte(name), Type: bundle.File, Mode: 0o644, Size: int64(len(q.Job)), Modified: pagedTime.UnixNano()}, nil)
				if path.Join(q.Job, name) != a.withheld {
					answer.Host.Files = append(answer.Host.Files, wire.FileContents{Path: []byte(name), Data: []byte(q.Job)})
				}
			}
		}, 0)
		answer.Host.Listing = listing.Bytes()
		_ = codec.WriteMessage(w, answer, wire.MaxJobResults)
	}
}

// serveReceipts fails the test unless a receipt's files are in their final place when it arrives.
func (a *pagedArray) serveReceipts(w http.ResponseWriter, r *http.Request) {
	var page wire.FetchedPage
	_ = json.NewDecoder(r.Body).Decode(&page)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, receipt := range page.Receipts {
		a.receipts = append(a.receipts, receipt.Job)
		for _, name := range pagedFiles {
			if got, err := os.ReadFile(a.local(path.Join(receipt.Job, name))); string(got) != receipt.Job {
				a.t.Errorf("the receipt of %s has arrived, but its %s contains %q; error: %v", receipt.Job, name, got, err)
			}
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(wire.FetchedPageResult{})
}

// wantReceipts checks the receipts since its last call.
func (a *pagedArray) wantReceipts(want ...string) {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	slices.Sort(a.receipts)
	if !slices.Equal(a.receipts, want) {
		a.t.Errorf("got receipts for %q, want %q", a.receipts, want)
	}
	a.receipts = nil
}

// fetch requires that the fetch succeeds or fails as given, and sends exactly these receipts.
func (a *pagedArray) fetch(succeeds bool, receipts ...string) {
	a.t.Helper()
	if _, err := a.Run(a.t.Context()); (err == nil) != succeeds {
		a.t.Errorf("the fetch has the error %v, want success: %t", err, succeeds)
	}
	a.wantReceipts(receipts...)
}

func TestAMemberCountsAsFetchedOnlyOnceAllItsFilesHaveArrived(t *testing.T) {
	a := newPagedArray(t)
	a.withheld = "j-2/plot"
	a.fetch(false, "j-1")
	a.withheld = ""
	a.fetch(true, "j-1", "j-2")
}

func TestAPostponedMemberDoesNotCountAsFetched(t *testing.T) {
	a := newPagedArray(t)
	a.Limit = int64(len(pagedFiles) * len("j-1"))
	a.fetch(true, "j-1")
	a.Limit = 0
	a.fetch(true, "j-1", "j-2")
}

func TestAFileThatCannotBeStagedFailsTheFetch(t *testing.T) {
	a := newPagedArray(t)
	blocked := a.local(pagedPath(".a-1"+staging.PartSuffix, &result{name: "j-2/plot"}))
	a.Progress = func(filecopy.Progress) { _ = os.WriteFile(blocked, []byte("cut"), 0o600) } // before plot arrives
	a.fetch(false, "j-1")
	if got, err := os.ReadFile(a.local("j-2/plot")); err == nil {
		t.Errorf("j-2/plot contains %q, want no file", got)
	}
	a.Progress = func(filecopy.Progress) {}
	a.fetch(true, "j-1", "j-2")
}

func TestAFileThatWasCutOffInTheStageIsDownloadedAgain(t *testing.T) {
	a := newPagedArray(t)
	a.withheld = "j-2/plot"
	a.fetch(false, "j-1")
	staged := a.local(pagedPath(".a-1"+staging.PartSuffix, &result{name: a.withheld}))
	must(t, os.MkdirAll(filepath.Dir(staged), 0o700))
	must(t, os.WriteFile(staged, []byte("j"), 0o600))
	final := a.submitID() + ` "j-2/plot"`
	must(t, os.WriteFile(a.local(path.Join(".a-1"+staging.PartSuffix, finalList)), []byte(final), 0o600))
	a.withheld = ""
	a.fetch(true, "j-1", "j-2")
}

// A flush leaves no trace, but it fails for a file that has vanished.
func TestAReceiptWaitsForTheFlushOfItsFiles(t *testing.T) {
	a := newPagedArray(t)
	run := &transfer{Fetcher: a.Fetcher}
	run.copy = run.pull
	must(t, run.list(t.Context()))
	root, err := a.openDestination()
	must(t, err)
	defer func() { must(t, root.Close()) }()
	run.to = newDestination(t.Context(), root, a.ledger)
	must(t, run.bring(t.Context()))

	must(t, root.Rename("j-2/plot", "elsewhere"))
	run.sendReceipts(t.Context())
	a.wantReceipts()
	must(t, root.Rename("elsewhere", "j-2/plot"))
	run.sendReceipts(t.Context())
	a.wantReceipts("j-1", "j-2")
}

func TestARunningMemberIsNotRememberedAsFetched(t *testing.T) {
	a := newPagedArray(t)
	run := &transfer{Fetcher: a.Fetcher, members: &wire.ArrayMembers{Members: []wire.ArrayMember{{JobID: "j-1", FinishedAt: &pagedTime}, {JobID: "j-2"}}}}
	must(t, errors.Join(os.MkdirAll(a.local("j-1"), 0o700), os.MkdirAll(a.local("j-2"), 0o700)))
	run.recordMembers()
	if fetched := run.fetchedMembers(); !fetched["j-1"] || fetched["j-2"] || a.complete["j-2"] {
		t.Errorf("the ledger has %v, and later rounds skip %v; want only j-1", fetched, a.complete)
	}
}
