package main

import (
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

// storedJobs replaces the controller of a script by one with finished jobs and no host. j-1 has stored results,
// j-2 has written nothing, and j-3 to j-5 cannot have any. j-6 and j-7 are ranks of one job, of which the first
// has the results of j-1, and the second has none.
func storedJobs(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) > 0 {
		ts.Fatalf("usage: storedjobs")
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	until := at.Add(bundle.Retention)
	list := bundle.EncodeList([]bundle.Entry{
		{Path: []byte("out"), Type: bundle.Dir, Mode: 0o755},
		{Path: []byte("out/a\nb"), Type: bundle.File, Modified: at.UnixNano()},
		{Path: []byte("out/best"), Type: bundle.Link, Target: []byte("last.pt"), Modified: at.UnixNano()},
		{Path: []byte("out/last.pt"), Type: bundle.File, Size: 2500, Modified: at.UnixNano()},
	})
	manifest := (&bundle.Manifest{
		Lists: []bundle.Ref{{Sum: bundle.SumOf(list), Size: int64(len(list))}}, Data: []bundle.Ref{{Size: 2500}},
	}).Encode()
	ran := func(stored wire.StoredResults) *wire.Work { return &wire.Work{Hosts: []string{"box"}, Stored: &stored} }
	out := []string{"out"}
	jobs := map[string]wire.Job{
		"j-1": {Kind: "job", Results: out, Work: ran(wire.StoredResults{Files: 2, Bytes: 2500, Complete: true, Until: &until})},
		"j-2": {Kind: "job", Results: out, Work: ran(wire.StoredResults{Complete: true})},
		"j-3": {Kind: "job", StartedAt: &at},
		"j-4": {Kind: "job", Results: out},
		"j-5": {Kind: "hold", HeldAfter: "j-1"},
		"j-6": {ID: "j-6", Kind: "job", Hosts: 2, Results: out, Work: ran(wire.StoredResults{Files: 2, Bytes: 2500, Complete: true})},
		"j-7": {ID: "j-7", Kind: "job", Hosts: 2, Rank: 1, Results: out, Work: ran(wire.StoredResults{Complete: true})},
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/jobs/{id}", func(w http.ResponseWriter, r *http.Request) {
		job := jobs[r.PathValue("id")]
		job.ID, job.State = r.PathValue("id"), "failed"
		view := wire.JobView{Job: job}
		if job.Hosts > 1 {
			view.Job.Work, view.Ranks = jobs["j-6"].Work, []wire.Job{jobs["j-6"], jobs["j-7"]}
		}
		reply(w, 200, view)
	})
	mux.HandleFunc("GET /v1/jobs/{id}/results", func(w http.ResponseWriter, r *http.Request) {
		var layer model.Layer
		if writer := map[string]string{"j-1": "j-1", "j-6": "j-6", "j-7": "j-6"}[r.PathValue("id")]; writer != "" {
			layer.Parts = []model.LayerPart{{Job: writer, Bundle: bundle.SumOf(manifest).String()}}
		}
		reply(w, 200, layer)
	})
	// An empty page leaves everything to the requests for a single job.
	mux.HandleFunc("POST /v1/results/read", func(http.ResponseWriter, *http.Request) {})
	for _, object := range [][]byte{list, manifest} {
		mux.HandleFunc("GET /v1/jobs/{id}/results/{bundle}/"+bundle.SumOf(object).String(), func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", wire.ObjectMediaType)
			_, _ = w.Write(object)
		})
	}
	server := httptest.NewServer(mux)
	ts.Defer(server.Close)
	ts.Setenv("RC_CONTROLLER", server.URL)
}
