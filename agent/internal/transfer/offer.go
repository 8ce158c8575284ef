package transfer

import (
	"cmp"

	"rcd/agent/internal/workdir"
	"rcd/client"
	"rcd/model"
)

// minCachedBytes is the minimum size at which a file is stored as separate objects, which a later
// submission can reuse.
const minCachedBytes = 256 << 10

// Offer caches a directory's results on the leader if it has disk space, because the owner will
// probably submit them again. Calls run one at a time. A failure only slows that submission down.
func (m *Manager) Offer(job model.JobRef, directory uint64) {
	m.caching.Lock()
	defer m.caching.Unlock()
	m.host.AwaitStarts(m.ctx)
	m.mu.Lock()
	maxBytes := m.list.MaxBytes
	m.mu.Unlock()
	defaultMax, _ := model.Settings{}.BundleLimits()
	attempt := workdir.Attempt{Cluster: m.files.Table().Cluster, Number: directory, AnyOwner: true}
	snapshot, err := m.files.Snapshot(m.ctx, attempt, workdir.Selection{}, cmp.Or(maxBytes, defaultMax))
	if err != nil || snapshot.Bytes < minCachedBytes {
		return
	}
	sink, err := m.host.Dial()
	if err != nil {
		return
	}
	defer sink.Close()
	err = sink.OfferResults(m.ctx, job, client.BundleSource{Manifest: snapshot.Manifest, Object: snapshot.Caching(m.ctx)})
	m.log.Debug("offered the results of a job", "job", job.Job, "err", err)
}
