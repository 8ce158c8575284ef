package disks

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchedDirectoriesAreLimitedAndSurviveARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "watched.json")
		h := &host{free: map[uint64]int64{dataDisk: 50, homeDisk: 900}}
		start := func() (stop func()) {
			h.Reporter = New(h, []Place{{Dir: "/data"}})
			if err := h.RestoreWatched(file); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			go h.Run(ctx)
			return func() {
				cancel()
				synctest.Wait()
			}
		}
		check := func(when string, wantPlaces int) {
			t.Helper()
			time.Sleep(usageEvery + tick/2)
			synctest.Wait()
			if places := h.countWatched(); places != wantPlaces {
				t.Errorf("%s: %d directories are watched, want %d", when, places, wantPlaces)
			}
		}

		stop := start()
		h.Watch(Place{Dir: "/data/shared"})
		h.Watch(Place{Dir: "/data/shared"})
		check("two jobs with one directory", 1)
		for i := range 2 * maxWatched {
			h.Watch(Place{Dir: fmt.Sprint("/home/cat/", i)})
		}
		check("after many other directories", maxWatched)
		stop()
		stop = start()
		check("after a restart", maxWatched)
		stop()
		time.Sleep(watchFor)
		stop = start()
		check("a week later", 0)
		stop()
	})
}

func (h *host) countWatched() (n int) {
	h.Reporter.mu.Lock()
	defer h.Reporter.mu.Unlock()
	for _, p := range h.places {
		if !p.expires.IsZero() {
			n++
		}
	}
	return n
}
