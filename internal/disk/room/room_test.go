//go:build unix

package room

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheReserveStaysFree(t *testing.T) {
	small := Disk{Dir: "/data", Size: Space{50 << 20, 1000}, Free: Space{15 << 20, 300}}
	large := Disk{Dir: "/data", Size: Space{1 << 40, 1 << 30}, Free: Space{1 << 30, 1 << 20}}
	for _, c := range []struct {
		disk Disk
		need Space
		want string
	}{
		{small, Space{10 << 20, 200}, ""},
		{small, Space{10<<20 + 1, 1}, "/data: the files need 10.5 MB, 15.7 MB is free, and 5.2 MB must"},
		{small, Space{1, 201}, "/data: the files need 201 inodes, 300 are free, and 100 must"},
		{large, Space{960 << 20, 1}, ""},
		{large, Space{961 << 20, 1}, "67.1 MB must"},
	} {
		err := c.disk.Check(c.need)
		wrongError := err != nil && (!errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), c.want))
		if (err == nil) != (c.want == "") || wrongError {
			t.Errorf("%+v: %v, want %q", c.need, err, c.want)
		}
	}
	dir := filepath.Join(t.TempDir(), "not", "yet")
	if d, err := Stat(dir); err != nil || d.Dir != dir || d.Size.Bytes <= 0 || !d.Size.Covers(d.Free) {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestACopyRequestsRoomAndIsRefusedQuickly(t *testing.T) {
	file := filepath.Join(t.TempDir(), "request")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		stat := func(dir string) (Disk, error) {
			d := Disk{Size: Space{Bytes: 100}, Free: Space{Bytes: free.Load()}}
			if dir == "elsewhere" {
				d.Device = 1
			}
			return d, nil
		}
		ctx, stopAgent := context.WithCancel(t.Context())
		var agent sync.WaitGroup
		agent.Go(func() { Serve(ctx, file, func(need Space) { free.Store(min(need.Bytes+10, 50)) }) })
		check := func(dir string, bytes int64, want error, within time.Duration) {
			t.Helper()
			begun := time.Now()
			if err := await(t.Context(), file, dir, Space{Bytes: bytes}, stat); !errors.Is(err, want) || time.Since(begun) > within {
				t.Errorf("%d bytes in %s: %v after %v", bytes, dir, err, time.Since(begun))
			}
		}
		check("elsewhere", 30, syscall.ENOSPC, 0)
		check("job", 30, nil, time.Second)
		check("job", 41, syscall.ENOSPC, time.Second)
		stopAgent()
		agent.Wait()
		check("job", 41, syscall.ENOSPC, requestTimeout)
	})
}

func TestACopyUsesTheReserveOfTheHostOnlyIfTheAgentGrantsIt(t *testing.T) {
	stat := func(string) (Disk, error) { return Disk{Size: Space{Bytes: 1 << 40}, Free: Space{Bytes: 3 << 30}}, nil }
	for agentRuns, wantRequests := range map[bool]int64{true: 1, false: 0} {
		file := filepath.Join(t.TempDir(), "request")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int64
			if agentRuns {
				go Serve(t.Context(), file, func(Space) { requests.Add(1) })
			}
			for range 2 {
				if err := await(t.Context(), file, "job", Space{Bytes: 2 << 30}, stat); (err == nil) != agentRuns {
					t.Errorf("the agent runs: %v, but got %v", agentRuns, err)
				}
			}
			if requests.Load() != wantRequests {
				t.Errorf("the agent runs: %v, and %d requests, want %d", agentRuns, requests.Load(), wantRequests)
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add("10 2\n")
	f.Add("-1 9223372036854775807\n")
	f.Fuzz(func(t *testing.T, line string) {
		if need, ok := parse(strings.NewReader(line)); ok && !need.Plus(need).Covers(need) {
			t.Errorf("%+v", need)
		}
	})
}

func TestALargeDiskIsLowOnlyBelow200GiB(t *testing.T) {
	for _, c := range []struct {
		size, free        int64
		evicts, low, full bool
	}{
		{size: 1e15, free: 80e12},
		{size: 8e12, free: 200 << 30},
		{size: 8e12, free: 200<<30 - 1, evicts: true, low: true},
		{size: 1e12, free: 100e9},
		{size: 1e12, free: 80e9, evicts: true, low: true},
		{size: 10e9, free: 1.5e9, low: true},
		{size: 1e15, free: 1 << 20, evicts: true, low: true, full: true},
	} {
		d := Disk{Size: Space{c.size, 1e9}, Free: Space{c.free, 5e6}}
		if evicts := !d.Free.Covers(d.Headroom()); evicts != c.evicts || d.IsLow() != c.low || d.IsFull() != c.full {
			t.Errorf("%+v: evicts %v, low %v, full %v", c, evicts, d.IsLow(), d.IsFull())
		}
	}
}
