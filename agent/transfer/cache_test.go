package transfer

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
)

func TestACacheUploadBeginsImmediatelyButSendsAfterTheFetch(t *testing.T) {
	const fetchTime = time.Minute + fetchPoll/2
	for name, tt := range map[string]struct {
		endFetch func(*Manager, *fakeHost)
		want     time.Duration
	}{
		"receipt":               {func(m *Manager, _ *fakeHost) { m.Fetched(1) }, fetchTime},
		"no receipt":            {func(_ *Manager, s *fakeHost) { s.setBusy(false) }, time.Minute + fetchGap},
		"another job's receipt": {func(m *Manager, _ *fakeHost) { m.Fetched(2) }, maxFetchWait},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, s, dir := idleUploader(t)
				if err := os.WriteFile(filepath.Join(dir, "model"), make([]byte, minCachedBytes), 0o600); err != nil {
					t.Fatal(err)
				}
				s.setBusy(true)
				s.running.Go(func() {
					s.after(t, fetchTime, "1")
					tt.endFetch(m, s)
				})
				begun := time.Now()
				m.CacheResults(model.JobRef{Job: 1, Lease: 5}, 1)
				if took := time.Since(begun); took < tt.want || took >= tt.want+fetchPoll {
					t.Errorf("the objects were sent after %v, want %v", took, tt.want)
				}
			})
		})
	}
}

func TestACacheUploadOfDeletedResultsIsEndedOnTheLeader(t *testing.T) {
	for name, tt := range map[string]struct {
		remembers bool
		uploads   string
	}{
		"same leader": {true, "1"},
		"new leader":  {false, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, s, dir := idleUploader(t)
				if err := os.WriteFile(filepath.Join(dir, "model"), make([]byte, minCachedBytes), 0o600); err != nil {
					t.Fatal(err)
				}
				s.running.Go(func() { m.CacheResults(model.JobRef{Job: 1, Lease: 5}, 1) })
				s.after(t, fetchGap/2, "1")
				if err := os.RemoveAll(dir); err != nil {
					t.Fatal(err)
				}
				s.with(func() { s.caching = tt.remembers })
				s.after(t, fetchGap, tt.uploads)
				s.with(func() {
					if s.caching {
						t.Error("the leader still awaits the objects, want the upload to be ended")
					}
				})
			})
		})
	}
}
