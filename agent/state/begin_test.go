package state

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"rcd/agent/proc"
)

func openStore(t *testing.T, dir string) *Store {
	t.Helper()
	s, lost, _, err := Open(dir, "boot")
	if err != nil || lost {
		t.Fatal(lost, err)
	}
	return s
}

// beginTogether calls Begin for each of calls in order during a write, and sets the results.
func beginTogether(s *Store, calls []beginning, meanwhile func()) {
	s.writing <- struct{}{}
	var wait sync.WaitGroup
	for i := range calls {
		b := &calls[i]
		wait.Go(func() { b.verdict, b.err = s.Begin(b.devices, b.claim) })
		synctest.Wait()
	}
	meanwhile()
	<-s.writing
	wait.Wait()
}

func on(device string, lease uint64) beginning {
	return beginning{devices: []string{device}, claim: Claim{Lease: lease}}
}

func TestClaimsThatShareAWriteAreCheckedAgainstEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := openStore(t, dir)
		calls := []beginning{on("a", 5), on("a", 5), on("a", 4), on("b", 6)}
		beginTogether(s, calls, func() {
			if s.Begun("a") != 0 {
				t.Error("a claim counts before it is on disk")
			}
		})
		for i, want := range []Verdict{FenceOpen, FenceBegun, FenceStale, FenceOpen} {
			if b := calls[i]; b.verdict != want || b.err != nil {
				t.Errorf("call %d: %v, %v, want %v", i, b.verdict, b.err, want)
			}
		}
		if back := openStore(t, dir); back.Begun("a") != 5 || back.Begun("b") != 6 {
			t.Errorf("on disk: %+v", back.Fence())
		}
	})
}

func TestNoClaimBeginsIfTheSharedWriteFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		s := openStore(t, dir)
		if err := s.Raise([]string{"c"}, Claim{Lease: 3}); err == nil {
			t.Fatal("no error without a directory")
		}
		calls := []beginning{on("c", 2), on("a", 5), on("a", 5), on("a", 4), on("b", 6)}
		beginTogether(s, calls, func() {})
		if b := calls[0]; b.verdict != FenceStale || b.err != nil {
			t.Errorf("the claim that needs no write: %v, %v", b.verdict, b.err)
		}
		for _, b := range calls[1:] {
			if b.err == nil {
				t.Errorf("lease %d: %v without an error", b.claim.Lease, b.verdict)
			}
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if v, err := s.Begin([]string{"a"}, Claim{Lease: 4}); v != FenceOpen || err != nil || openStore(t, dir).Begun("b") != 0 {
			t.Errorf("after the failure: %v, %v, %+v", v, err, s.Fence())
		}
	})
}

func TestEachConcurrentBeginIsOnDiskWithItsMarkWhenItReturns(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	var wait sync.WaitGroup
	for _, device := range []string{"a", "b", "c", "d", "e", "f"} {
		wait.Go(func() {
			for lease := uint64(1); lease <= 5; lease++ {
				s.AddMark(device)
				if v, err := s.Begin([]string{device}, Claim{Lease: lease}); v != FenceOpen || err != nil {
					t.Error(v, err)
				}
				back, _, _, err := Open(dir, "boot")
				if err != nil {
					t.Error(err)
					return
				}
				if f := back.Fence(); f.Begun[device] != lease || !slices.Contains(f.Marks, proc.MarkID(device)) {
					t.Errorf("on disk after lease %d of %s: %+v", lease, device, f)
				}
				s.RemoveMark(device)
			}
		})
	}
	wait.Wait()
	if marks, _ := s.Marks(); len(marks) != 0 {
		t.Errorf("removed marks have returned: %q", marks)
	}
}
