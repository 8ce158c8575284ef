package main

import (
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"rcd/internal/bundle"
	"rcd/model"
	"rcd/wire"
)

// storedJobs replaces the controller of a script by one with finished jobs and no host. j-1 has stored results,
// j-2 has written nothing, and the others cannot have any.
func storedJobs(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) > 0 {
		ts.Fatalf("usage: storedjobs")
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	until := at.Add(bundle.Kept)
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
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/jobs/{id}", func(w http.ResponseWriter, r *http.Request) {
		job := jobs[r.PathValue("id")]
		job.ID, job.State = r.PathValue("id"), "failed"
		reply(w, 200, wire.JobView{Job: job})
	})
	mux.HandleFunc("GET /v1/jobs/{id}/results", func(w http.ResponseWriter, r *http.Request) {
		var layer model.Layer
		if r.PathValue("id") == "j-1" {
			layer.Parts = []model.LayerPart{{Job: "j-1", Bundle: bundle.SumOf(manifest).String()}}
		}
		reply(w, 200, layer)
	})
	for _, object := range [][]byte{list, manifest} {
		mux.HandleFunc("GET /v1/jobs/j-1/results/{bundle}/"+bundle.SumOf(object).String(), func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", wire.ObjectMediaType)
			_, _ = w.Write(object)
		})
	}
	server := httptest.NewServer(mux)
	ts.Defer(server.Close)
	ts.Setenv("RC_CONTROLLER", server.URL)
}
