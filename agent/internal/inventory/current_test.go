package inventory

import (
	"context"
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/room"
	"rcd/internal/volumedir"
)

func TestCurrentSizesAreNeverCached(t *testing.T) {
	withHost(t, func(t *testing.T, h host) {
		disk, err := room.Stat(h.home)
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			name  string
			takes time.Duration
			size  volumedir.Size
			want  int64 // 0: unknown
		}{
			{"the first walk", 100 * time.Millisecond, volumedir.Size{DiskBytes: 1}, 1},
			{"growth within the usual pause", 100 * time.Millisecond, volumedir.Size{DiskBytes: 2}, 2},
			{"an unreadable directory", 100 * time.Millisecond, volumedir.Size{DiskBytes: 3, Partial: true}, 0},
			{"readable again", 100 * time.Millisecond, volumedir.Size{DiskBytes: 4}, 4},
			{"a slow walk", 700 * time.Millisecond, volumedir.Size{DiskBytes: 5}, 0},
			{"a walk that began earlier", 0, volumedir.Size{DiskBytes: 6}, 0},
		} {
			h.walk = func(volumedir.Owner, context.Context, volumedir.Stored) (volumedir.Size, error) {
				time.Sleep(step.takes)
				return step.size, nil
			}
			sizes, complete := h.CurrentSizes(t.Context(), []Account{h.account}, disk)
			want := CurrentSize{User: "ann", Size: room.Space{Bytes: step.want}, Known: step.want != 0}
			if !complete || len(sizes) != 1 || sizes[0] != want {
				t.Errorf("%s: got %+v, complete %v, want %+v", step.name, sizes, complete, want)
			}
		}
		broken := Account{Name: "broken", Find: func() (*Home, error) { return nil, errors.New("not mounted") }}
		other := room.Disk{Device: unix.Mkdev(4000, 1)}
		if sizes, complete := h.CurrentSizes(t.Context(), []Account{broken}, other); complete || len(sizes) != 0 {
			t.Errorf("another disk and a broken account: got %+v, complete %v", sizes, complete)
		}
	})
}

func TestSubvolumesOfOnePoolShareTheirSpace(t *testing.T) {
	pool := room.Disk{Device: unix.Mkdev(0, 30), Size: room.Space{Bytes: 1000}, Free: room.Space{Bytes: 20}}
	if !SharesSpace(pool, unix.Mkdev(0, 31), 19) {
		t.Error("a subvolume counts as another disk")
	}
	if SharesSpace(pool, unix.Mkdev(0, 31), 500) || SharesSpace(pool, unix.Mkdev(8, 1), 20) {
		t.Error("another disk counts as the same")
	}
}
