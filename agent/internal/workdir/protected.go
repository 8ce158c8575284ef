package workdir

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"rcd/model"
	"rcd/wire"
)

// The last copy of an unsuccessful job is protected from eviction for model.ProtectedFor; only its
// owner or an administrator can delete it sooner. Otherwise a job that failed because the disk was
// full would immediately lose its checkpoints.

// maxProtectedNamed limits wire.ProtectedJobs.Largest, which is in each heartbeat.
const maxProtectedNamed = 3

// Succeeded records that a job finished successfully, which ends its last copy's protection.
func (d *Dirs) Succeeded(number uint64) {
	d.updateOrigin(number, func(o *origin) { o.Succeeded = o.KeepsAll })
}

func isProtected(e entry) bool {
	if time.Since(e.ended) > model.ProtectedFor {
		return false
	}
	o := readOrigin(e.path)
	return o.KeepsAll && !o.Succeeded
}

// protectedJobs sums up the bytes of protected results by job. It returns nil if there are none.
func protectedJobs(bytes map[uint64]int64) *wire.ProtectedJobs {
	if len(bytes) == 0 {
		return nil
	}
	all := &wire.ProtectedJobs{Jobs: len(bytes)}
	bySize := func(a, b uint64) int { return cmp.Or(cmp.Compare(bytes[b], bytes[a]), cmp.Compare(a, b)) }
	for _, job := range slices.SortedFunc(maps.Keys(bytes), bySize) {
		all.Bytes += bytes[job]
		if len(all.Largest) < maxProtectedNamed {
			all.Largest = append(all.Largest, wire.JobBytes{Job: job, Bytes: bytes[job]})
		}
	}
	return all
}
