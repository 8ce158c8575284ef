package workdir

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// A download runs as a copy job, which calls Create unless Deleted reports true. Create replaces a
// directory whose inputs were deleted (a stripped directory), so an outdated answer from Deleted
// would destroy the results.
func TestADownloadThatBeginsWhileInputsAreDeletedFindsTheResults(t *testing.T) {
	h := newHost(t, 100)
	h.start(1, 1)
	h.write(1, "model", 1)
	job := Job{Cluster: "c", Number: 1}

	var copyJob sync.WaitGroup
	begin := sync.OnceFunc(func() {
		checked := make(chan struct{})
		copyJob.Go(func() {
			_, deleted := h.Deleted(job, "box", true)
			close(checked)
			if deleted {
				return
			}
			if err := h.Create(t.Context(), job); err != nil {
				t.Error(err)
			}
		})
		select {
		case <-checked:
		case <-time.After(50 * time.Millisecond): // Deleted is blocked on h.names
		}
	})
	// Start the copy job during cleanup's last check that the directory is unused, which is the
	// check that runs with h.names locked.
	h.InUse = func(uint64) bool {
		if h.names.TryLock() {
			h.names.Unlock()
		} else {
			begin()
		}
		return false
	}
	h.ExpireInputs(t.Context(), time.Now())
	copyJob.Wait()

	if !h.Stripped(job) {
		t.Error("the directory is not the stripped one")
	}
	if _, err := os.Stat(filepath.Join(h.dir(1), "model")); err != nil {
		t.Errorf("the results are gone: %v", err)
	}
}
