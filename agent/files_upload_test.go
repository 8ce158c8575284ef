package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/transfer"
	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// resultsServer stands for controllers that store results.
type resultsServer struct {
	transfer.Controllers // of the submit

	mu      sync.Mutex // guards the fields below
	objects map[string][]byte
	reports []wire.ResultsReport
	layers  wire.Layers
	before  func(context.Context, wire.Upload) error // of each upload; may be nil
}

// serveResults lets an agent upload to s, and fetch from it. Call it after serveBundle.
func serveResults(a *agent, s *resultsServer) *resultsServer {
	if s.objects == nil {
		s.objects = map[string][]byte{}
	}
	if submit, err := a.controllers(); err == nil {
		s.Controllers = submit
	}
	a.controllers = func() (transfer.Controllers, error) { return s, nil }
	a.wait.Go(a.transfer.Run)
	return s
}

func (*resultsServer) Close() {}

func (s *resultsServer) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *resultsServer) UploadResults(ctx context.Context, u wire.Upload, source client.BundleSource) (client.StoredBundle, error) {
	var before func(context.Context, wire.Upload) error
	s.with(func() { before = s.before })
	if before != nil {
		if err := before(ctx, u); err != nil {
			return client.StoredBundle{}, err
		}
	}
	manifest, err := bundle.DecodeManifest(source.Manifest)
	if err != nil {
		return client.StoredBundle{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ref := range manifest.Objects() {
		if s.objects[ref.Sum.String()], err = source.Object(ref.Sum); err != nil {
			return client.StoredBundle{}, fmt.Errorf("read the files: %w", err)
		}
	}
	manifest.Results = true // as the client does, which changes the ID
	id := bundle.SumOf(manifest.Encode()).String()
	s.objects[id] = manifest.Encode()
	return client.StoredBundle{ID: id}, nil
}

func (s *resultsServer) ReportResults(_ context.Context, _ string, report wire.ResultsReport) error {
	s.with(func() { s.reports = append(s.reports, report) })
	return nil
}

func (s *resultsServer) JobLayers(context.Context, string) (layers wire.Layers, _ error) {
	s.with(func() { layers = wire.Layers{Layers: slices.Clone(s.layers.Layers), Members: s.layers.Members} })
	return layers, nil
}

func (s *resultsServer) ResultsObject(_ context.Context, _ string, _ model.LayerPart, sum string) (object []byte, _ error) {
	s.with(func() { object = s.objects[sum] })
	if object == nil {
		return nil, client.ErrBundleLost
	}
	return object, nil
}

// store lists an upload until it is reported, and returns its part of a layer.
func (s *resultsServer) store(t *testing.T, a *agent, job, lease uint64) model.LayerPart {
	t.Helper()
	var report wire.ResultsReport
	a.transfer.SetUploads(uploadsOf(uploadOf(job, lease)))
	await.True(t, "the report", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.reports) > 0 {
			report = s.reports[len(s.reports)-1]
		}
		return report.Lease == lease
	})
	a.transfer.SetUploads(wire.Directories{})
	if report.Bundle == nil {
		t.Fatalf("%+v", report)
	}
	return model.LayerPart{Job: model.JobID(job), Bundle: report.Bundle.ID}
}

func uploadOf(job, lease uint64) wire.Upload {
	return wire.Upload{JobRef: model.JobRef{Job: job, Lease: lease}, Directory: job, Owner: "ann"}
}

func uploadsOf(uploads ...wire.Upload) wire.Directories { return wire.Directories{Uploads: uploads} }

func TestAnUploadWaitsForAStartForALimitedTime(t *testing.T) {
	for name, c := range map[string]struct {
		state                jobState
		age, runsAfter, want time.Duration
	}{
		"a new start":   {jobStarting, 0, time.Second, startPrecedence},
		"a quick start": {jobStarting, 0, time.Millisecond, time.Millisecond},
		"a slow start":  {jobPreparing, time.Second, time.Second, 0},
		"a running job": {jobRunning, 0, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			j := &job{state: c.state, ordered: begun.Add(-c.age)}
			a := &agent{jobs: map[key]*job{{1, 1}: j}, wake: make(chan struct{})}
			defer time.AfterFunc(c.runsAfter, func() {
				a.mu.Lock()
				defer a.mu.Unlock()
				j.state = jobRunning
				close(a.wake)
			}).Stop()
			transferHost{a}.AwaitStarts(t.Context())
			if waited := time.Since(begun); waited != c.want {
				t.Errorf("beside %s, it waits for %v, want %v", name, waited, c.want)
			}
		})
	}
}

func TestNoFinalUploadRunsBesideAnAttemptInItsDirectory(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	goOn := filepath.Join(t.TempDir(), "go")
	submit := serveBundle(a, "echo $RC_ATTEMPT >>../ckpt; "+untilThere(goOn)+"; rm "+goOn, nil)
	var started, stopped atomic.Int64
	s := serveResults(a, &resultsServer{before: func(ctx context.Context, _ wire.Upload) error {
		started.Add(1)
		defer stopped.Add(1)
		<-ctx.Done()
		return ctx.Err()
	}})
	host := transferHost{a}
	idle := func() {
		t.Helper()
		if host.MayUpload(uploadOf(1, 1)) || started.Load() != stopped.Load() {
			t.Error("the upload runs, or may start")
		}
	}
	for lease := uint64(1); lease <= 2; lease++ {
		a.Order(t.Context(), attemptOf(submit.order(1, lease), wire.DirectoryOrder{Number: 1, Reuse: lease > 1}))
		await.True(t, "the start", func() bool { phase, _ := a.phase(key{1, lease}); return phase == wire.PhaseRunning })
		a.transfer.SetUploads(uploadsOf(uploadOf(1, 1))) // the lease table can end an attempt first, and learns of a start later
		idle()
		save := uploadOf(1, lease)
		save.Request = 1
		if !host.MayUpload(save) {
			t.Error("a running job cannot be saved")
		}
		if err := os.WriteFile(goOn, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		a.awaitOutcome(t, key{1, lease})
		if host.MayUpload(save) {
			t.Error("an ended job can be saved")
		}
		await.True(t, "one upload", func() bool { return started.Load() == 1 })
	}
	idle()
	s.with(func() {
		if len(s.reports) > 0 {
			t.Errorf("the stopped upload was reported: %+v", s.reports)
		}
	})
}

func (*resultsServer) OfferResults(context.Context, model.JobRef, client.BundleSource) error {
	return nil
}
