package retention

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
)

// fakeHost is an agent with records in a temporary directory.
type fakeHost struct {
	root    string
	records int
	bytes   int64
	copies  map[model.JobRef]bool
	memory  map[model.JobRef]bool

	marked map[uint64]time.Time
	wakes  atomic.Int64
}

func newJanitor(t *testing.T, records int, bytes int64) (*Janitor, *fakeHost) {
	h := &fakeHost{root: t.TempDir(), records: records, bytes: bytes, marked: map[uint64]time.Time{}}
	return New(h, slog.New(slog.DiscardHandler)), h
}

func (h *fakeHost) Records() ([]model.JobRef, error) {
	entries, err := os.ReadDir(h.root)
	refs := make([]model.JobRef, len(entries))
	for i, e := range entries {
		if _, err := fmt.Sscanf(e.Name(), "%d-%d", &refs[i].Job, &refs[i].Lease); err != nil {
			return nil, err
		}
	}
	return refs, err
}

func (h *fakeHost) Dir(k model.JobRef) string {
	return filepath.Join(h.root, fmt.Sprintf("%d-%d", k.Job, k.Lease))
}

func (h *fakeHost) IsCopy(k model.JobRef) bool          { return h.copies[k] }
func (h *fakeHost) IsInMemory(k model.JobRef) bool      { return h.memory[k] }
func (h *fakeHost) Remove(k model.JobRef) error         { return os.RemoveAll(h.Dir(k)) }
func (h *fakeHost) Limits() (int, int64)                { return h.records, h.bytes }
func (h *fakeHost) MarkFiles(job uint64, end time.Time) { h.marked[job] = end }
func (h *fakeHost) WakeFiles()                          { h.wakes.Add(1) }

func (h *fakeHost) wantRecords(t *testing.T, want ...model.JobRef) {
	t.Helper()
	if left, err := h.Records(); err != nil || !slices.Equal(left, want) {
		t.Errorf("the records are %v, %v; want %v", left, err, want)
	}
}

func ref(job, lease uint64) model.JobRef { return model.JobRef{Job: job, Lease: lease} }

// keepRecord creates the record of a job that was acked so many seconds after the epoch.
func keepRecord(t *testing.T, h *fakeHost, k model.JobRef, acked int64, bytes int) {
	t.Helper()
	if err := os.MkdirAll(h.Dir(k), 0o700); err != nil {
		t.Fatal(err)
	}
	mark := filepath.Join(h.Dir(k), AckedFile)
	if err := os.WriteFile(mark, make([]byte, bytes), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(mark, time.Time{}, time.Unix(acked, 0)); err != nil {
		t.Fatal(err)
	}
}

func TestTheOldestAcksAreRemovedUntilBothLimitsHold(t *testing.T) {
	g, h := newJanitor(t, 3, 100)
	for _, step := range []struct {
		key   model.JobRef
		acked int64
		bytes int
		left  []model.JobRef
	}{
		{ref(1, 1), 30, 10, []model.JobRef{ref(1, 1)}},
		{ref(2, 2), 10, 10, []model.JobRef{ref(1, 1), ref(2, 2)}},
		{ref(3, 3), 20, 10, []model.JobRef{ref(1, 1), ref(2, 2), ref(3, 3)}},
		{ref(3, 3), 40, 10, []model.JobRef{ref(1, 1), ref(2, 2), ref(3, 3)}}, // acked again
		{ref(4, 4), 50, 10, []model.JobRef{ref(1, 1), ref(3, 3), ref(4, 4)}},
		{ref(5, 5), 60, 90, []model.JobRef{ref(4, 4), ref(5, 5)}},
	} {
		keepRecord(t, h, step.key, step.acked, step.bytes)
		g.Add(step.key)
		g.trim(t.Context())
		if left, err := h.Records(); err != nil || !slices.Equal(left, step.left) {
			t.Fatalf("after %v: %v, %v, want %v", step.key, left, err, step.left)
		}
	}
	if all := g.registered(); len(all) != 2 {
		t.Errorf("still in memory: %v", all)
	}
}

func TestCopiesDoNotDisplaceTheRecordsOfJobs(t *testing.T) {
	g, h := newJanitor(t, 1, 1<<30)
	h.copies = map[model.JobRef]bool{}
	const first, last = 100, 100 + maxCopyRecords + 5 // the job, and the newest copy
	for n := uint64(first); n <= last; n++ {
		h.copies[ref(n, n)] = n != first
		keepRecord(t, h, ref(n, n), int64(n), 0)
		g.Add(ref(n, n))
		g.trim(t.Context())
	}
	want := []model.JobRef{ref(first, first)}
	for n := uint64(last - maxCopyRecords + 1); n <= last; n++ {
		want = append(want, ref(n, n))
	}
	h.wantRecords(t, want...)
}

func TestCopiesUseOnlyTheBytesThatJobsLeave(t *testing.T) {
	g, h := newJanitor(t, 10, 100)
	h.copies = map[model.JobRef]bool{ref(2, 2): true, ref(3, 3): true}
	defer g.Hold(ref(3, 3))()
	for n := uint64(1); n <= 3; n++ {
		keepRecord(t, h, ref(n, n), int64(n), 60)
		g.Add(ref(n, n))
	}
	g.trim(t.Context())
	h.wantRecords(t, ref(1, 1), ref(3, 3))
}

func TestTheJanitorFollowsRecordsThatAnOperatorHasChanged(t *testing.T) {
	g, h := newJanitor(t, 2, 100)
	latest := func(job uint64) model.JobRef {
		k, release := g.HoldLatest(job)
		if release != nil {
			release()
		}
		return k
	}
	for _, k := range []model.JobRef{ref(1, 9), ref(1, 2)} {
		keepRecord(t, h, k, int64(k.Lease), 0)
		g.Add(k)
	}
	if k := latest(1); k != ref(1, 9) {
		t.Errorf("the latest lease is %v", k)
	}
	if err := os.RemoveAll(h.Dir(ref(1, 9))); err != nil {
		t.Fatal(err)
	}
	if k := latest(1); k != ref(1, 2) {
		t.Errorf("the latest lease with a record is %v", k)
	}
	keepRecord(t, h, ref(2, 10), 10, 0)
	g.sweep(t.Context())
	if first, second := latest(1), latest(2); first != ref(1, 2) || second != ref(2, 10) {
		t.Errorf("found %v and %v: the deleted record must not count, and the new one must", first, second)
	}
}

func TestARecordStaysUntilItsLastReaderReleasesIt(t *testing.T) {
	g, h := newJanitor(t, 0, 0)
	keepRecord(t, h, ref(1, 1), 1, 0)
	keepRecord(t, h, ref(2, 2), 2, 0)
	first, second := g.Hold(ref(1, 1)), g.Hold(ref(1, 1))
	first()
	first() // counts once
	g.sweep(t.Context())
	h.wantRecords(t, ref(1, 1))
	second()
	g.trim(t.Context())
	h.wantRecords(t)
}

func TestTheRecordOfARecalledJobStays(t *testing.T) {
	g, h := newJanitor(t, 0, 0)
	keepRecord(t, h, ref(1, 1), 1, 0)
	g.Add(ref(1, 1))
	if err := os.Remove(filepath.Join(h.Dir(ref(1, 1)), AckedFile)); err != nil {
		t.Fatal(err)
	}
	g.sweep(t.Context())
	h.wantRecords(t, ref(1, 1))
}

func TestOneSweepOfDirectoriesFollowsManyAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, h := newJanitor(t, 1, 100)
		go g.Run(t.Context())
		synctest.Wait()
		for n := range uint64(3) {
			keepRecord(t, h, ref(n, n), int64(n), 0)
			g.Add(ref(n, n))
			g.Wake()
			synctest.Wait()
			h.wantRecords(t, ref(n, n))
		}
		<-time.After(3 * filesDelay)
		if h.wakes.Load() != 1 || h.marked[2].Unix() != 2 {
			t.Errorf("%d sweeps and the ends %v; want one, and the times of the acks", h.wakes.Load(), h.marked)
		}
	})
}

func TestAnAckAfterTheClockWasSetBackIsTheNewest(t *testing.T) {
	g, h := newJanitor(t, 1, 100)
	keepRecord(t, h, ref(1, 1), time.Now().AddDate(1, 0, 0).Unix(), 10)
	g.Add(ref(1, 1))
	keepRecord(t, h, ref(2, 2), time.Now().Unix(), 10)
	g.AddNewest(ref(2, 2))
	g.trim(t.Context())
	h.wantRecords(t, ref(2, 2))
}

func TestALargeCopyStaysOnlyWhileItIsRead(t *testing.T) {
	g, h := newJanitor(t, 10, 1<<30)
	h.copies = map[model.JobRef]bool{ref(2, 2): true, ref(3, 3): true}
	defer g.Hold(ref(3, 3))()
	for n := uint64(1); n <= 3; n++ {
		keepRecord(t, h, ref(n, n), int64(n), largeCopy)
		g.Add(ref(n, n))
	}
	g.RemoveLargeCopies(t.Context())
	h.wantRecords(t, ref(1, 1), ref(3, 3))
}

func TestOnlyTheNewestLargeLogsStayInMemory(t *testing.T) {
	g, h := newJanitor(t, 10, 1<<30)
	h.memory = map[model.JobRef]bool{}
	onDisk, small, read := ref(1, 1), ref(2, 2), ref(3, 3)
	defer g.Hold(read)()
	for n := uint64(1); n <= 9; n++ {
		k, size := ref(n, n), largeCopy
		if k == small {
			size = 10
		}
		h.memory[k] = k != onDisk
		keepRecord(t, h, k, int64(n), size)
		g.Add(k)
	}
	g.RemoveLargeCopies(t.Context())
	h.wantRecords(t, onDisk, small, read, ref(6, 6), ref(7, 7), ref(8, 8), ref(9, 9))
}
