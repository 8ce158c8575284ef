package raftnode

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"
)

// The log's spare disk space is preallocated from the offset that usedBytes reads out of bbolt's
// meta pages, so that offset must be where bbolt's data really ends.
func TestUsedBytesMatchesTheSizeThatBboltReports(t *testing.T) {
	dir := t.TempDir()
	s, err := openLogStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.StoreLogs(entries(1, 300, 2000)), s.Close()); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(logPath(dir), 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	var want int64
	if err := errors.Join(db.View(func(tx *bbolt.Tx) error { want = tx.Size(); return nil }), db.Close()); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(logPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if got, err := usedBytes(file); got != want || err != nil {
		t.Errorf("got %d, %v; want %d", got, err, want)
	}
}

func TestTheDiskReserveIsCheckedRarelyButGrowsWithTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := openLogStore(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		last := uint64(0)
		checksAfter := func(pause time.Duration, size int) bool {
			time.Sleep(pause)
			last++
			if err := s.StoreLogs(entries(last, last, size)); err != nil {
				t.Fatal(err)
			}
			return s.reserve.refreshed.Equal(time.Now())
		}
		if !checksAfter(0, 100) || checksAfter(time.Millisecond, 100) || !checksAfter(keepEvery, 100) {
			t.Errorf("want a check after the first small write, and then one in %v", keepEvery)
		}
		if s.reserve.end == 0 {
			t.Skip("this file system has no fallocate")
		}
		before := s.reserve.end
		checksAfter(time.Millisecond, 2*logRoomStep)
		var file syscall.Stat_t
		if err := syscall.Stat(s.reserve.path, &file); err != nil || file.Blocks*512 <= before+logRoomStep {
			t.Errorf("%d bytes are allocated after a large entry, and %d before: %v", file.Blocks*512, before, err)
		}
		s.reserve.low.Store(true)
		if !checksAfter(time.Millisecond, 100) {
			t.Error("want a check after each write while the disk may be full")
		}
	})
}

func TestTheReserveLeavesAnAgentsBallastUntilItIsHalfUsed(t *testing.T) {
	for _, c := range []struct {
		free, left int64
		want       bool
	}{
		{1 << 20, logRoom - 1, true},
		{1 << 20, logRoom/2 - 1, false},
		{100 << 20, logRoom - 1, false},
		{0, logRoom - 1, false},
	} {
		if got := leavesLastBytes(c.free, c.left, logRoom); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
