package gpu

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

// This file finds GPUs on which programs outside rc leave too little memory for a job.

// calmFor is how long a GPU must not be full before it loses the label, after it has lost it changeBurst times
// faster than once per changeEvery. Such a GPU is probably full again before a job has loaded its data.
const calmFor = 15 * time.Second

// fullness decides about model.FullLabel of one GPU.
type fullness struct {
	now   outsider  // in the latest read; zero: it was not full
	shown outsider  // in the label
	read  time.Time // when the latest read has begun
	last  time.Time // when the latest read has begun in which it was full
	paid  time.Time // when the removals of the label so far are within the rate of changeEvery
	// ofJobs are the starts of the listed processes that have belonged to a job, by PID. Without the check
	// after a job, they can outlast the record of its lease.
	ofJobs map[int]uint64
}

// filler returns the use by others and by hidden bytes without a process, if it is more than half of the memory.
func (f *fullness) filler(use probe.Use, l *lease, others []probe.Process, hidden uint64) outsider {
	ofJobs := map[int]uint64{}
	for pid, whose := range l.Seen {
		start, known := f.ofJobs[pid]
		knownJobProcess := known && (whose.Start == start || whose.Start == 0)
		if whose.Leased || whose.Job != 0 || knownJobProcess {
			ofJobs[pid] = cmp.Or(whose.Start, start)
		}
	}
	f.ofJobs = ofJobs
	others = slices.DeleteFunc(slices.Clone(others), func(p probe.Process) bool {
		_, ofJob := ofJobs[p.PID]
		return ofJob
	})
	sum := hidden
	for _, p := range others {
		sum += p.UsedBytes
	}
	if use.TotalBytes == 0 || sum <= use.TotalBytes/2 {
		return outsider{}
	}
	return cmp.Or(findOutsider(others, hidden, use.TotalBytes, true), outsider{name: unknownProcess, bytes: sum})
}

// update takes the filler of a read that has begun at a time. It reports whether the label has appeared or
// disappeared. It always appears at once.
func (f *fullness) update(filler outsider, begun time.Time) (toggled bool) {
	if begun.Before(f.read) {
		return false // it must not undo the read after a job
	}
	f.now, f.read = filler, begun
	labeled := f.shown != outsider{}
	if filler != (outsider{}) {
		f.last = begun
		f.shown = cmp.Or(f.shown, filler)
		return !labeled
	}
	flaps := f.paid.Sub(begun) > (changeBurst-1)*changeEvery
	stillFlapping := flaps && begun.Sub(f.last) < calmFor
	if !labeled || stillFlapping {
		return false
	}
	if f.paid.Before(begun) {
		f.paid = begun
	}
	if !flaps {
		f.paid = f.paid.Add(changeEvery)
	}
	f.shown = outsider{}
	return true
}

// rename lets the label name the process of the latest read.
func (f *fullness) rename() { f.shown = cmp.Or(f.now, f.shown) }

// Read reads the use of the GPUs of devices, for Full.
func (h *Health) Read(ctx context.Context, devices []string) { h.readAll(ctx, devices, false) }

// Full returns model.FullLabel for each device whose GPU is full, also during a lease. It does not call the
// driver: Outside, Read and Verify do.
func (h *Health) Full() map[string]map[string]string {
	return h.outsideLabels(model.FullLabel, func(o *outside) outsider { return o.full.shown })
}
