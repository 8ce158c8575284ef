package workdir

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

func TestALargeFetchWaitsOnlyForTheFasterOfTwoControllers(t *testing.T) {
	const rounds = twoSourcesFrom / fetchers
	for name, test := range map[string]struct {
		leader, follower time.Duration // for an object
		err              error         // of the follower
		want             time.Duration
	}{
		"both are fast":      {time.Second, time.Second + 1, nil, rounds / 2 * time.Second},
		"a slow follower":    {time.Second, time.Hour, nil, rounds * time.Second},
		"a failing follower": {time.Second, 0, io.ErrUnexpectedEOF, rounds * time.Second},
		"a slow leader":      {time.Hour, time.Second, nil, rounds * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t, 1000)
				b := h.bundle(1, "a", twoSourcesFrom)
				fetch, begun := b.Fetch, time.Now()
				var lastRequest atomic.Int64 // its end
				after := func(ctx context.Context, delay time.Duration, sum bundle.Sum) ([]byte, error) {
					if object, _ := fetch(ctx, sum); len(object) == unit {
						select {
						case <-time.After(delay):
						case <-ctx.Done():
						}
					}
					lastRequest.Store(int64(time.Since(begun)))
					return fetch(ctx, sum)
				}
				b.Fetch = func(ctx context.Context, sum bundle.Sum) ([]byte, error) { return after(ctx, test.leader, sum) }
				b.FetchElsewhere = func(ctx context.Context, _ model.LayerPart, sum bundle.Sum) ([]byte, error) {
					object, err := after(ctx, test.follower, sum)
					return object, errors.Join(err, test.err)
				}

				h.run(b, "a", twoSourcesFrom)

				if took := time.Duration(lastRequest.Load()).Round(time.Second); took != test.want {
					t.Errorf("the fetch took %v, want %v", took, test.want)
				}
			})
		})
	}
}

func TestOfferedResultsStayInTheCacheUntilTheirOwnerDeletesThem(t *testing.T) {
	h := newHost(t, 1000)
	cacheResults := func(job uint64, owner, text string) (isCached func() bool) {
		written := contents(text, 8)
		h.must(os.WriteFile(filepath.Join(h.dir(job), "model"), written, 0o644))
		s, err := h.Snapshot(t.Context(), Attempt{Cluster: "c", Number: job, AnyOwner: true}, Selection{}, 1<<30)
		h.must(err)
		key, sum := cacheKey("c", owner, bundle.SumOf(s.Manifest)), bundle.SumOf(written)
		if _, err = s.Caching(t.Context())(sum); err != nil || !h.cache.Has(key, sum) {
			t.Fatalf("the cache lacks the result; error %v", err)
		}
		return func() bool { return h.cache.Has(key, sum) }
	}
	h.finish(1, "ann", 1, 1)
	h.finish(2, "bob", 1, 1)
	first, second, other := cacheResults(1, "ann", "first"), cacheResults(1, "ann", "later"), cacheResults(2, "bob", "first")

	state, _ := h.Delete(t.Context(), wire.DeleteOrder{Directory: 1, Owner: "ann"})

	if first() || second() || !other() {
		t.Errorf("after the deletion, which is %q, the cache has ann's offers: %v, %v; bob's: %v", state, first(), second(), other())
	}
}

func TestTheNextJobFindsItsFilesOnALargeDiskThatIsNineTenthsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, 1000)
		b, free := h.bundle(1, "a", 2), int64(0)
		h.run(b, "a", 2)
		h.Stat = func(dir string) (room.Disk, error) {
			return room.Disk{Dir: dir, Size: room.Space{Bytes: 1000 << 30, Files: 1000}, Free: room.Space{Bytes: free, Files: 900}}, nil
		}
		for i, step := range []struct {
			free  int64
			after time.Duration
			stays bool
		}{{50 << 30, time.Minute, true}, {50 << 30, cacheGrace, false}, {1 << 30, time.Minute, false}} {
			free = 500 << 30
			h.run(h.bundle(uint64(2+i), "a", 2), "a", 2)
			time.Sleep(step.after)
			free = step.free

			h.Relieve(t.Context())

			if got := h.cache.Complete(cacheKey("c", "ann", b.ID)); got != step.stays {
				t.Errorf("%+v: cached is %v", step, got)
			}
		}
	})
}
