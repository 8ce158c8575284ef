package disks

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/room"
)

func TestWritersToTheDataDiskAreNeverForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "watched.json")
		data := room.Disk{Device: dataDisk, Size: room.Space{Bytes: 1000}, Free: room.Space{Bytes: 50}}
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
			if got := slices.Sorted(slices.Values(h.Writers(data))); !slices.Equal(got, []string{"ann", "bob"}) {
				t.Errorf("%s: got %q, want ann and bob", when, got)
			}
			if places := h.countWatched(); places != wantPlaces {
				t.Errorf("%s: %d directories are watched, want %d", when, places, wantPlaces)
			}
		}

		stop := start()
		h.Watch(Place{Dir: "/data/shared", Submitter: "ann"})
		h.Watch(Place{Dir: "/data/shared", Submitter: "bob"})
		check("two users of one directory", 2)
		for i := range 2 * maxWatched {
			h.Watch(Place{Dir: fmt.Sprint("/home/cat/", i), Submitter: "cat"})
		}
		check("after many other directories", 2+maxWatched)
		stop()
		stop = start()
		check("after a restart", 2+maxWatched)
		stop()
		time.Sleep(watchFor)
		stop = start()
		check("a week later", 2)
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
