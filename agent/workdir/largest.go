package workdir

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"rcd/internal/disk/room"
	"rcd/wire"
)

const (
	// Warnings omit a job that uses less than 1/largestShare of the disk: stopping it would not
	// help.
	largestShare = 100
	// largestTime limits the time spent measuring one active directory. After a search, the next
	// one waits largestPause times as long as it took, which bounds the cost of jobs with many
	// files.
	largestTime  = 2 * time.Second
	largestPause = 20
)

// largest caches the result of findLargest.
type largest struct {
	job       *wire.JobBytes // nil if no job is large enough to report
	outside   bool           // the files are outside the job's directory
	inVolumes bool           // the files are in the job's managed volumes; implies outside
	free      int64          // the disk's free bytes when the search began
	next      time.Time
}

// isOutgrown reports whether free space has dropped since the search by more than the size of the
// job that it found or, if it found none, of the smallest job that it would report. The result may
// then be far off, so a new search must not wait for the pause.
func (l largest) isOutgrown(disk room.Disk) bool {
	size := disk.Size.Bytes / largestShare
	if l.job != nil {
		size = l.job.Bytes
	}
	return l.free-disk.Free.Bytes > size
}

// findLargest returns the job whose directories use the most of the disk, whether it runs or has ended.
func (r *relief) findLargest(ctx context.Context, last largest) largest {
	began := time.Now()
	if began.Before(last.next) && !last.isOutgrown(r.disk) {
		return last
	}
	bytes := map[uint64]int64{}
	for _, root := range r.roots {
		for _, e := range r.list(root) {
			o := readOrigin(e.path)
			bytes[cmp.Or(o.runIn(e.path).Job, e.job)] += r.bytesOf(ctx, e)
		}
	}
	delete(bytes, 0)
	found := largest{job: r.largestOf(bytes), free: r.disk.Free.Bytes}
	if r.WrittenOutside != nil {
		inVolumes, elsewhere := r.WrittenOutside(r.disk.Device)
		if job := r.largestOf(elsewhere); isLarger(job, found.job) {
			found.job, found.outside = job, true
		}
		if job := r.largestOf(inVolumes); isLarger(job, found.job) {
			found.job, found.outside, found.inVolumes = job, true, true
		}
	}
	found.next = time.Now().Add(largestPause * time.Since(began))
	return found
}

// isLarger reports whether a has more bytes than b. Either may be nil, which counts as no bytes.
func isLarger(a, b *wire.JobBytes) bool { return a != nil && (b == nil || a.Bytes > b.Bytes) }

func (r *relief) bytesOf(ctx context.Context, e entry) int64 {
	if !r.InUse(e.job) {
		return r.measure(ctx, e).total.Bytes
	}
	ctx, cancel := context.WithTimeout(ctx, largestTime)
	defer cancel()
	return sizeBelow(ctx, e.path).Bytes
}

// largestOf returns the job with the most bytes, or nil if it is too small to be named.
func (r *relief) largestOf(bytes map[uint64]int64) *wire.JobBytes {
	var top wire.JobBytes
	for _, job := range slices.Sorted(maps.Keys(bytes)) {
		if bytes[job] > top.Bytes {
			top = wire.JobBytes{Job: job, Bytes: bytes[job]}
		}
	}
	if top.Job == 0 || top.Bytes < r.disk.Size.Bytes/largestShare {
		return nil
	}
	return &top
}

// nameLargest adds the disk and its largest job to the warning. It creates a warning if the disk is
// below its reserve and contains a large job.
func (r *relief) nameLargest(ctx context.Context, w *watch) {
	if w.low == nil && r.disk.Free.Covers(r.disk.HostReserve()) {
		return
	}
	w.largest = r.findLargest(ctx, w.largest)
	if w.low == nil && w.largest.job != nil {
		w.low = &wire.LowDisk{Free: max(r.disk.Free.Bytes, 0)}
	}
	if w.low != nil {
		w.low.Dir, w.low.ID = r.disk.Dir, r.disk.ID()
		w.low.Largest, w.low.Outside, w.low.InVolumes = w.largest.job, w.largest.outside, w.largest.inVolumes
	}
}
