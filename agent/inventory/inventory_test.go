package inventory

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/files/volumedir"
	"rcd/wire"
)

const out = "rc-volumes/ann/yolo/out"

var storedOut, _ = volumedir.ParseStored(out)

// host is an inventory with one account, which has a volume named "out".
type host struct {
	*Inventory
	t       *testing.T
	home    string
	account Account
}

func withHost(t *testing.T, f func(t *testing.T, h host)) {
	synctest.Test(t, func(t *testing.T) {
		h := host{Inventory: New(t.Context(), slog.New(slog.DiscardHandler)), t: t, home: t.TempDir()}
		h.account = Account{Name: "jobs", Find: func() (*Home, error) { return &Home{Dir: h.home}, nil }}
		h.create(out)
		f(t, h)
	})
}

func (h host) create(dir string) {
	if err := os.MkdirAll(filepath.Join(h.home, dir), 0o755); err != nil {
		h.t.Fatal(err)
	}
}

func (h host) listing(more ...Account) wire.HostVolumes {
	return h.List(h.t.Context(), append(more, h.account), "ann")
}

// slowWalks makes each walk take a minute, and returns a counter of the walks.
func (h host) slowWalks() *atomic.Int64 {
	var walks atomic.Int64
	h.walk = func(_ volumedir.Owner, ctx context.Context, _ volumedir.Stored) (volumedir.Size, error) {
		n := walks.Add(1)
		select {
		case <-time.After(time.Minute):
		case <-ctx.Done():
		}
		return volumedir.Size{Files: n}, nil
	}
	return &walks
}

func TestNamesAreFreshWhileSizesAreCached(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		walks, began := h.slowWalks(), time.Now()
		for range 2 {
			if got := h.listing(); got.State != wire.InventoryComplete || got.Volumes[0].Size != nil || time.Since(began) > respondWithin {
				t.Fatalf("during the first walk: got %+v after %v", got, time.Since(began))
			}
		}
		time.Sleep(2 * time.Minute)
		if size := h.listing().Volumes[0].Size; size == nil || walks.Load() != 1 {
			t.Fatalf("got %+v after %d walks, want the result of one", size, walks.Load())
		}
		time.Sleep(pauseFactor * time.Minute)
		if size := h.listing().Volumes[0].Size; size.Files != 1 || walks.Load() != 2 {
			t.Errorf("got %+v after %d walks, want the old size during a second walk", size, walks.Load())
		}
		h.create(out + "2")
		if got := h.listing(); len(got.Volumes) != 2 {
			t.Errorf("a new volume is missing: %+v", got)
		}
	})
}

func TestAJobCannotBlameAnotherUserOrBreakTheListing(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		for _, odd := range []string{"%ff/p/n", "%1b[2J/p/n", "ann/p/line\nbreak", "\xff/p/n"} {
			h.create("rc-volumes/" + odd)
		}
		h.account.UserOf = func(string) string { return "bob" }
		got := h.List(t.Context(), []Account{h.account}, "")
		if got.State != wire.InventoryComplete || len(got.Volumes) != 1 || got.Volumes[0].Owner != "bob" {
			t.Errorf("got %+v, want only %s, owned by bob", got, out)
		}
		uses, _ := h.Usage(t.Context(), nil, func(uint64) bool { return true })
		if len(uses) != 1 || uses[0].User != "bob" {
			t.Errorf("got %+v, want one use by bob", uses)
		}
	})
}

func TestAHangingHomeBlocksNothingElse(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		var hanging atomic.Int64
		nfs := Account{Name: "nfs", Find: func() (*Home, error) {
			hanging.Add(1)
			<-t.Context().Done()
			return nil, nil
		}}
		for range 3 * maxCalls {
			began := time.Now()
			if got := h.listing(nfs); got.State != wire.InventoryPartial || len(got.Volumes) != 1 || time.Since(began) > respondWithin {
				t.Fatalf("got %+v after %v, want a partial listing with the other account's volume", got, time.Since(began))
			}
		}
		if got := h.Delete(t.Context(), nfs, storedOut); got.State != wire.DeletionFailed || hanging.Load() > maxCalls {
			t.Errorf("got %+v with %d hanging calls", got, hanging.Load())
		}
		if got := h.Delete(t.Context(), h.account, storedOut); got.State != wire.DeletionDone {
			t.Errorf("in the other account: got %+v", got)
		}
	})
}

func TestUsageWalksAShareOnlyIfItIsLowOrThisHostHasUsedIt(t *testing.T) {
	for _, c := range []struct {
		name        string
		local, used bool
		free        int64
		walks       int64 // in half an hour; a walk of a minute stays valid for 20
	}{
		{"a share", false, false, 50, 0}, {"a share that a job has used", false, true, 50, 1}, {"a low share", false, false, 9, 2},
		{"a local disk", true, false, 50, 1}, {"a low local disk", true, false, 9, 2},
	} {
		withHost(t, func(t *testing.T, h host) {
			h.statDisk = func(string) (room.Disk, error) {
				return room.Disk{Size: room.Space{Bytes: 100}, Free: room.Space{Bytes: c.free}}, nil
			}
			walks := h.slowWalks()
			if c.used {
				h.MarkUsed(h.account, storedOut)
			}
			usage := func() Use {
				uses, _ := h.Usage(t.Context(), []Account{h.account}, func(uint64) bool { return c.local })
				return uses[0]
			}
			if first := usage(); !first.Partial || !first.MeasuredAt.IsZero() || first.User != "ann" {
				t.Errorf("%s: before a walk has ended, got %+v", c.name, first)
			}
			for range 30 {
				time.Sleep(time.Minute)
				usage()
			}
			if last := usage(); walks.Load() != c.walks || last.Partial != (c.walks == 0) {
				t.Errorf("%s: %d walks, want %d: %+v", c.name, walks.Load(), c.walks, last)
			}
			if got := h.listing(); got.Disks[0].Low != (c.free < 10) {
				t.Errorf("%s: got %+v", c.name, got)
			}
		})
	}
}

func TestALongDeletionReportsItsFailure(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		var calls atomic.Int64
		h.remove = func(volumedir.Owner, context.Context, volumedir.Stored) error {
			calls.Add(1)
			time.Sleep(respondWithin + time.Second)
			return errors.New("read-only file system")
		}
		first := h.Delete(t.Context(), h.account, storedOut)
		time.Sleep(5 * time.Second)
		second := h.Delete(t.Context(), h.account, storedOut)
		if first.State != wire.DeletionRunning || second.State != wire.DeletionFailed || second.Refused || calls.Load() != 1 {
			t.Errorf("got %+v and %+v from %d deletions", first, second, calls.Load())
		}
	})
}

func TestAChosenDirectoryIsNeverDeleted(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		if err := (volumedir.Owner{Home: h.home, User: "ann"}).Save(out, volumedir.Record{}); err != nil {
			t.Fatal(err)
		}
		deletion := h.Delete(t.Context(), h.account, storedOut)
		if got := h.listing(); deletion.State != wire.DeletionFailed || !deletion.Refused || len(got.Volumes) != 1 || !got.Volumes[0].Chosen {
			t.Errorf("got %+v, and then %+v", deletion, got)
		}
	})
}

func TestTheSourceOfAnUnfinishedMoveIsNotCalledRetired(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		live := filepath.Join(h.home, out)
		retired := volumedir.RetiredPrefix(live) + "20270101T000000Z"
		if err := os.Rename(live, filepath.Join(filepath.Dir(live), retired)); err != nil {
			t.Fatal(err)
		}
		for pending, want := range map[bool]string{true: wire.VolumeMoving, false: wire.VolumeRetired} {
			err := volumedir.WriteMarker(live, volumedir.Marker{To: []string{"far"}, Retired: retired, Pending: pending})
			if got := h.listing().Volumes[0]; err != nil || got.State != want || got.VolumeDir != out {
				t.Errorf("got %+v, %v; want the state %s", got, err, want)
			}
		}
	})
}
