package agent

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/internal/workdir"
	"rcd/client"
	"rcd/internal/await"
	"rcd/internal/bundle"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// resultsServer stands for controllers that store results.
type resultsServer struct {
	objectSource // of the submit

	mu      sync.Mutex // guards the fields below
	objects map[string][]byte
	reports []wire.ResultsReport
	uploads int
	layers  wire.Layers
	before  func(context.Context, wire.Upload) error // of each upload; may be nil
}

// serveResults lets an agent upload to s, and fetch from it. Call it after serveBundle.
func serveResults(a *agent, s *resultsServer) *resultsServer {
	if s.objects == nil {
		s.objects = map[string][]byte{}
	}
	if submit, err := a.objects(); err == nil {
		s.objectSource = submit
	}
	a.objects = func() (objectSource, error) { return s, nil }
	a.uploader.dial = func() (resultsSink, error) { return s, nil }
	a.wait.Go(a.runUploads)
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
	s.with(func() { before = s.before; s.uploads++ })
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
	if s.with(func() { object = s.objects[sum] }); object == nil {
		return nil, client.ErrBundleLost
	}
	return object, nil
}

// state returns the number of calls of UploadResults, and the reports as "ok", "empty" or their cause.
func (s *resultsServer) state() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := []string{fmt.Sprint(s.uploads)}
	for _, r := range s.reports {
		switch {
		case r.Bundle != nil:
			all = append(all, "ok")
		case r.Unsaved == "":
			all = append(all, "empty")
		default:
			all = append(all, r.Unsaved)
		}
	}
	return strings.Join(all, " ")
}

func (s *resultsServer) await(t *testing.T, want string) {
	t.Helper()
	await.True(t, "the state "+want, func() bool { return s.state() == want })
}

// store lists an upload until it is reported, and returns its part of a layer.
func (s *resultsServer) store(t *testing.T, a *agent, job, lease uint64) model.LayerPart {
	t.Helper()
	var report wire.ResultsReport
	a.setUploads(uploadsOf(uploadOf(job, lease)))
	await.True(t, "the report", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.reports) > 0 {
			report = s.reports[len(s.reports)-1]
		}
		return report.Lease == lease
	})
	a.setUploads(wire.Directories{})
	if report.Bundle == nil {
		t.Fatalf("%+v", report)
	}
	return model.LayerPart{Job: model.JobID(job), Bundle: report.Bundle.ID}
}

func uploadOf(job, lease uint64) wire.Upload {
	return wire.Upload{JobRef: model.JobRef{Job: job, Lease: lease}, Directory: job, Owner: "ann"}
}

func uploadsOf(uploads ...wire.Upload) wire.Directories { return wire.Directories{Uploads: uploads} }

// idleUploader returns an agent without jobs, and the directory j-1 with these files. It needs no process.
func idleUploader(t *testing.T, files ...string) (a *agent, s *resultsServer, dir string) {
	a, err := newAgent(t.Context(), testConfig(t.TempDir(), &control{}), Deps{Logger: testLog(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.close(a.stop) })
	serveBundle(a, "true", nil)
	job := workdir.Job{Number: 1}
	if _, err := a.files.Prepare(t.Context(), workdir.Bundle{Job: job, Owner: "ann", Lease: 5}); err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		writeResult(t, a.files.Path(job), name)
	}
	return a, serveResults(a, &resultsServer{}), a.files.Path(job)
}

func writeResult(t *testing.T, dir, name string) {
	if err := os.WriteFile(filepath.Join(dir, name), []byte(name+time.Now().String()), 0o600); err != nil {
		t.Error(err)
	}
}

// after lets time pass in a bubble, and checks the state of the server.
func (s *resultsServer) after(t *testing.T, d time.Duration, want string) {
	t.Helper()
	<-time.After(d)
	if synctest.Wait(); s.state() != want {
		t.Errorf("the uploads and reports are %q, want %q", s.state(), want)
	}
}

func TestOneReportEndsAnUpload(t *testing.T) {
	refuse := func(err error) func(context.Context, wire.Upload) error {
		return func(context.Context, wire.Upload) error { return err }
	}
	for name, c := range map[string]struct {
		files  []string
		change func(*wire.Directories, *resultsServer)
		want   string
	}{
		"stored":        {[]string{"a"}, func(*wire.Directories, *resultsServer) {}, "1 ok"},
		"empty":         {nil, func(*wire.Directories, *resultsServer) {}, "0 empty"},
		"narrowed":      {[]string{"a"}, func(l *wire.Directories, _ *resultsServer) { l.Uploads[0].Results = []string{"b"} }, "0 empty"},
		"too large":     {[]string{"a"}, func(l *wire.Directories, _ *resultsServer) { l.MaxBytes = 1 }, "0 too_large"},
		"deleted":       {[]string{"a"}, func(l *wire.Directories, _ *resultsServer) { l.Uploads[0].Directory = 2 }, "0 deleted"},
		"other owner":   {[]string{"a"}, func(l *wire.Directories, _ *resultsServer) { l.Uploads[0].Owner = "bob" }, "0 deleted"},
		"later attempt": {[]string{"a"}, func(l *wire.Directories, _ *resultsServer) { l.Uploads[0].Lease = 4 }, "0 deleted"},
		"not wanted":    {[]string{"a"}, func(_ *wire.Directories, s *resultsServer) { s.before = refuse(client.ErrUploadNotWanted) }, "1"},
		"share": {[]string{"a"}, func(_ *wire.Directories, s *resultsServer) {
			s.before = refuse(&client.APIError{Status: http.StatusConflict, Code: wire.CodeBundleShareUsed})
		}, "1 share_used"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, s, _ := idleUploader(t, c.files...)
				list := uploadsOf(uploadOf(1, 5))
				c.change(&list, s)
				a.setUploads(list)
				s.after(t, time.Second, c.want)
				a.setUploads(wire.Directories{})
				s.after(t, time.Hour, c.want)
			})
		})
	}
}

func TestAnOutageIsNoFailureAndAFailedUploadIsTriedEveryTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, s, _ := idleUploader(t, "a")
		fail := func(err error) { s.with(func() { s.before = func(context.Context, wire.Upload) error { return err } }) }
		u := uploadOf(1, 5)
		fail(client.ErrUnreachable)
		a.setUploads(uploadsOf(u))
		s.after(t, 100*fetchPause-fetchPause/2, "100")
		fail(&client.APIError{Code: wire.CodeDiskFull})
		s.after(t, fetchPause, "101 no_room")
		u.Failed = true
		a.setUploads(uploadsOf(u))
		s.after(t, 9*time.Minute, "101 no_room")
		s.after(t, 2*time.Minute, "102 no_room") // the same cause adds no entry to the log
		fail(nil)
		s.after(t, 9*time.Minute+time.Second, "103 no_room ok")
	})
}

func TestASaveWaitsForNoOtherUploadAndFailsIfAResultChanges(t *testing.T) {
	for change, do := range map[string]func(t *testing.T, dir string){
		"":        func(*testing.T, string) {},
		"rewrite": func(t *testing.T, dir string) { writeResult(t, dir, "a") },
		"add":     func(t *testing.T, dir string) { writeResult(t, dir, "b") },
		"remove":  func(_ *testing.T, dir string) { _ = os.Remove(filepath.Join(dir, "a")) },
	} {
		synctest.Test(t, func(t *testing.T) {
			a, s, dir := idleUploader(t, "a")
			stopped := make(chan struct{}, uploadsAtOnce)
			s.before = func(ctx context.Context, u wire.Upload) error {
				if u.Request == 0 {
					<-ctx.Done()
					stopped <- struct{}{}
					return ctx.Err()
				}
				do(t, dir)
				return nil
			}
			others := []wire.Upload{uploadOf(1, 6), uploadOf(1, 7), uploadOf(1, 8)}
			a.setUploads(uploadsOf(others...))
			s.after(t, time.Second, "2")
			save := uploadOf(1, 5)
			save.Request = 1
			a.mu.Lock()
			a.jobs[key{1, 5}] = a.newJob(key{1, 5}, nil)
			a.mu.Unlock()
			a.setUploads(uploadsOf(append(others, save)...))
			want := "3 changed"
			if change == "" {
				want = "3 ok"
			}
			s.after(t, time.Second, want)
			a.setUploads(wire.Directories{})
			if s.after(t, time.Second, want); len(stopped) != uploadsAtOnce {
				t.Errorf("%d uploads have stopped that are no longer listed", len(stopped))
			}
		})
	}
}

func TestNoFinalUploadRunsBesideAnAttemptInItsDirectory(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	goOn := filepath.Join(t.TempDir(), "go")
	submit := serveBundle(a, "echo $RC_ATTEMPT >>../ckpt; "+untilThere(goOn)+"; rm "+goOn, nil)
	s := serveResults(a, &resultsServer{before: func(ctx context.Context, _ wire.Upload) error { <-ctx.Done(); return ctx.Err() }})
	idle := func() {
		t.Helper()
		a.scheduleUploads()
		a.uploader.mu.Lock()
		defer a.uploader.mu.Unlock()
		if a.uploader.uploads[uploadKey{JobRef: model.JobRef{Job: 1, Lease: 1}}].cancel != nil {
			t.Error("the upload runs")
		}
	}
	for lease := uint64(1); lease <= 2; lease++ {
		a.Order(t.Context(), attemptOf(submit.order(1, lease), wire.DirectoryOrder{Number: 1, Reuse: lease > 1}))
		await.True(t, "the start", func() bool { phase, _ := a.phase(key{1, lease}); return phase == wire.PhaseRunning })
		a.setUploads(uploadsOf(uploadOf(1, 1))) // the lease table can end an attempt first, and learns of a start later
		idle()
		writeResult(t, filepath.Dir(goOn), "go")
		a.awaitOutcome(t, key{1, lease})
		s.await(t, "1")
	}
	idle()
}

// slowResponses is a resultsServer whose list without the upload arrives before the response to the report.
type slowResponses struct {
	*resultsServer
	agent *agent
}

func (s slowResponses) ReportResults(ctx context.Context, id string, report wire.ResultsReport) error {
	err := s.resultsServer.ReportResults(ctx, id, report)
	s.agent.setUploads(wire.Directories{})
	return cmp.Or(err, clock.Sleep(ctx, 10*time.Millisecond))
}

func TestResultsCountAsStoredIfTheNextListOvertakesTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, s, dir := idleUploader(t, "a")
		a.uploader.dial = func() (resultsSink, error) { return slowResponses{s, a}, nil }
		a.setUploads(uploadsOf(uploadOf(1, 5)))
		s.after(t, time.Minute, "1 ok")
		if _, err := a.files.Prepare(t.Context(), workdir.Bundle{Job: workdir.Job{Number: 1}, Owner: "ann", Lease: 6, Replace: true}); err != nil {
			t.Fatal(err)
		}
		if old, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), "old-*")); len(old) != 0 {
			t.Errorf("a directory whose results are stored remains: %q", old)
		}
	})
}
