package transfer

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/model"
)

// minCachedBytes is the minimum size at which a file is stored as separate objects, which a later
// submission can reuse.
const minCachedBytes = 256 << 10

const (
	// fetchGap is how long a directory must have no copy job before its fetch counts as finished. It
	// covers the client's round trips before and between the copy jobs of a fetch.
	fetchGap  = 2 * time.Second
	fetchPoll = 100 * time.Millisecond
	// maxFetchWait is half the time after which the leader deletes an idle, incomplete upload.
	maxFetchWait = 30 * time.Minute
)

// CacheResults caches a directory's results on the leader if it has disk space, because the owner
// will probably submit them again. A failure only slows that submission down.
//
// The manifest is sent immediately, so that the leader does not request the same objects from the
// owner. The objects are sent after the owner's fetch, which uses the same links.
func (m *Manager) CacheResults(job model.JobRef, directory uint64) {
	untilReceipt, received := context.WithCancel(m.ctx)
	defer received()
	m.receipts.Store(directory, &received)
	defer m.receipts.CompareAndDelete(directory, &received)
	release := m.files.KeepForCaching(directory)
	defer release()

	m.host.AwaitStarts(m.ctx)
	m.mu.Lock()
	maxBytes := m.list.MaxBytes
	m.mu.Unlock()
	defaultMax, _ := model.Settings{}.BundleLimits()
	attempt := workdir.Attempt{Cluster: m.files.Table().Cluster, Number: directory, AnyOwner: true}
	m.hashing.Lock()
	snapshot, err := m.files.SnapshotForCache(m.ctx, attempt, cmp.Or(maxBytes, defaultMax))
	m.hashing.Unlock()
	if err != nil || snapshot.Bytes < minCachedBytes {
		return
	}
	sink, err := m.host.Dial()
	if err != nil {
		return
	}
	defer sink.Close()

	hasTurn := false
	awaitTurn := sync.OnceFunc(func() {
		m.awaitFetch(untilReceipt, directory)
		select {
		case m.caching <- struct{}{}:
			hasTurn = true
		case <-untilReceipt.Done(): // skip the queue, because a submission may be waiting
		}
	})
	read := snapshot.Caching(m.ctx)
	var unreadable atomic.Bool
	object := func(sum [32]byte) ([]byte, error) {
		awaitTurn()
		data, err := read(sum)
		if err != nil {
			unreadable.Store(true)
		}
		return data, err
	}
	source := client.BundleSource{Manifest: snapshot.Manifest, Object: object}
	err = sink.OfferResults(m.ctx, job, source)
	// If the results were deleted or changed, end the upload by repeating the manifest, so that no
	// submission waits for it. A leader that is new or has evicted the manifest starts the upload
	// again instead, which takes a second repeat to end.
	for range 2 {
		if !unreadable.Swap(false) {
			break
		}
		_ = sink.OfferResults(m.ctx, job, source)
	}
	if hasTurn {
		<-m.caching
	}
	m.log.Debug("offered the results of a job", "job", job.Job, "err", err)
}

// Fetched tells the Manager that the owner has finished downloading from a directory.
func (m *Manager) Fetched(directory uint64) {
	if received, ok := m.receipts.Load(directory); ok {
		(*received.(*context.CancelFunc))()
	}
}

// awaitFetch waits until ctx ends or nobody is fetching from a directory. Detached jobs, interrupted
// fetches and older clients produce no receipt.
func (m *Manager) awaitFetch(ctx context.Context, directory uint64) {
	ctx, cancel := context.WithTimeout(ctx, maxFetchWait)
	defer cancel()
	for lastCopy := time.Now(); time.Since(lastCopy) < fetchGap; {
		if clock.Sleep(ctx, fetchPoll) != nil {
			return
		}
		if m.host.IsCopying(directory) {
			lastCopy = time.Now()
		}
	}
}
