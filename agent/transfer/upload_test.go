package transfer

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

func uploadOf(job, lease uint64) wire.Upload {
	return wire.Upload{JobRef: model.JobRef{Job: job, Lease: lease}, Directory: job, Owner: "ann"}
}

func uploadsOf(uploads ...wire.Upload) wire.Directories { return wire.Directories{Uploads: uploads} }

// idleUploader returns a Manager that runs, and the directory j-1 with these files.
func idleUploader(t *testing.T, files ...string) (m *Manager, s *fakeHost, dir string) {
	m, s = newManager(t)
	job := workdir.Job{Cluster: cluster, Number: 1}
	if _, err := m.files.Prepare(t.Context(), workdir.Bundle{Job: job, Owner: "ann", Lease: 5}); err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		writeResult(t, m.files.Path(job), name)
	}
	s.running.Go(m.Run)
	t.Cleanup(s.running.Wait)
	return m, s, m.files.Path(job)
}

// state returns the number of calls of UploadResults, and the reports as "ok", "empty" or their cause.
func (s *fakeHost) state() string {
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

// after lets time pass in a bubble, and checks the state of the server.
func (s *fakeHost) after(t *testing.T, d time.Duration, want string) {
	t.Helper()
	<-time.After(d)
	synctest.Wait()
	if s.state() != want {
		t.Errorf("the uploads and reports are %q, want %q", s.state(), want)
	}
}

func writeResult(t *testing.T, dir, name string) {
	if err := os.WriteFile(filepath.Join(dir, name), []byte(name+time.Now().String()), 0o600); err != nil {
		t.Error(err)
	}
}

func TestOneReportEndsAnUpload(t *testing.T) {
	refuse := func(err error) func(context.Context, wire.Upload) error {
		return func(context.Context, wire.Upload) error { return err }
	}
	for name, c := range map[string]struct {
		files  []string
		change func(*wire.Directories, *fakeHost)
		want   string
	}{
		"stored":        {[]string{"a"}, func(*wire.Directories, *fakeHost) {}, "1 ok"},
		"empty":         {nil, func(*wire.Directories, *fakeHost) {}, "0 empty"},
		"narrowed":      {[]string{"a"}, func(l *wire.Directories, _ *fakeHost) { l.Uploads[0].Results = []string{"b"} }, "0 empty"},
		"too large":     {[]string{"a"}, func(l *wire.Directories, _ *fakeHost) { l.MaxBytes = 1 }, "0 too_large"},
		"deleted":       {[]string{"a"}, func(l *wire.Directories, _ *fakeHost) { l.Uploads[0].Directory = 2 }, "0 deleted"},
		"other owner":   {[]string{"a"}, func(l *wire.Directories, _ *fakeHost) { l.Uploads[0].Owner = "bob" }, "0 deleted"},
		"later attempt": {[]string{"a"}, func(l *wire.Directories, _ *fakeHost) { l.Uploads[0].Lease = 4 }, "0 deleted"},
		"not wanted":    {[]string{"a"}, func(_ *wire.Directories, s *fakeHost) { s.before = refuse(client.ErrUploadNotWanted) }, "1"},
		"share": {[]string{"a"}, func(_ *wire.Directories, s *fakeHost) {
			s.before = refuse(&client.APIError{Status: http.StatusConflict, Code: wire.CodeBundleShareUsed})
		}, "1 share_used"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, s, _ := idleUploader(t, c.files...)
				list := uploadsOf(uploadOf(1, 5))
				c.change(&list, s)
				m.SetUploads(list)
				s.after(t, time.Second, c.want)
				m.SetUploads(wire.Directories{})
				s.after(t, time.Hour, c.want)
			})
		})
	}
}

func TestAnOutageIsNoFailureAndAFailedUploadIsTriedEveryTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s, _ := idleUploader(t, "a")
		fail := func(err error) { s.with(func() { s.before = func(context.Context, wire.Upload) error { return err } }) }
		u := uploadOf(1, 5)
		fail(client.ErrUnreachable)
		m.SetUploads(uploadsOf(u))
		s.after(t, 100*retryPause-retryPause/2, "100")
		fail(&client.APIError{Code: wire.CodeDiskFull})
		s.after(t, retryPause, "101 no_room")
		u.Failed = true
		m.SetUploads(uploadsOf(u))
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
			m, s, dir := idleUploader(t, "a")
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
			m.SetUploads(uploadsOf(others...))
			s.after(t, time.Second, "2")
			save := uploadOf(1, 5)
			save.Request = 1
			m.SetUploads(uploadsOf(append(others, save)...))
			want := "3 changed"
			if change == "" {
				want = "3 ok"
			}
			s.after(t, time.Second, want)
			m.SetUploads(wire.Directories{})
			s.after(t, time.Second, want)
			if len(stopped) != uploadsAtOnce {
				t.Errorf("%d uploads have stopped that are no longer listed", len(stopped))
			}
		})
	}
}

func TestOnlyAFinalUploadWaitsForJobsThatStart(t *testing.T) {
	for request, early := range []string{"0", "1 ok"} {
		synctest.Test(t, func(t *testing.T) {
			m, s, _ := idleUploader(t, "a")
			s.starts = 2 * time.Second
			upload := uploadOf(1, 5)
			upload.Request = uint32(request)
			m.SetUploads(uploadsOf(upload))
			s.after(t, time.Second, early)
			s.after(t, 2*time.Second, "1 ok")
		})
	}
}

func TestResultsCountAsStoredIfTheNextListOvertakesTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s, dir := idleUploader(t, "a")
		s.respond = func(ctx context.Context) error {
			m.SetUploads(wire.Directories{})
			return clock.Sleep(ctx, 10*time.Millisecond)
		}
		m.SetUploads(uploadsOf(uploadOf(1, 5)))
		s.after(t, time.Minute, "1 ok")
		if _, err := m.files.Prepare(t.Context(), workdir.Bundle{Job: workdir.Job{Cluster: cluster, Number: 1}, Owner: "ann", Lease: 6, Replace: true}); err != nil {
			t.Fatal(err)
		}
		if old, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), "old-*")); len(old) != 0 {
			t.Errorf("a directory whose results are stored remains: %q", old)
		}
	})
}

func TestAnUploadStopsForAJobAndContinuesWhenTheHostAllowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s, _ := idleUploader(t, "a")
		s.before = func(ctx context.Context, _ wire.Upload) error { return clock.Sleep(ctx, time.Minute) }
		m.SetUploads(uploadsOf(uploadOf(1, 5)))
		s.after(t, time.Second, "1")
		s.setBusy(true)
		other, stopped := m.StopUploads(2), m.StopUploads(1)
		if len(other) != 0 || len(stopped) != 1 {
			t.Fatalf("stopped %d uploads of j-2 and %d of j-1, want 0 and 1", len(other), len(stopped))
		}
		<-stopped[0]
		s.after(t, time.Minute, "1")
		s.setBusy(false)
		s.after(t, time.Minute+time.Second, "2 ok")
	})
}

func TestRunReturnsAfterItsUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s, _ := idleUploader(t, "a")
		var returned atomic.Bool
		s.before = func(ctx context.Context, _ wire.Upload) error {
			<-time.After(time.Minute)
			returned.Store(true)
			return ctx.Err()
		}
		m.SetUploads(uploadsOf(uploadOf(1, 5)))
		s.after(t, time.Second, "1")
		s.stop()
		s.running.Wait()
		if !returned.Load() {
			t.Error("an upload outlives Run")
		}
		s.after(t, time.Hour, "1")
	})
}
