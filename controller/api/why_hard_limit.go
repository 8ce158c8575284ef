package api

import (
	"slices"

	"rcd/fsm"
	"rcd/model"
)

// maxLimitWaits is the maximum number of times that one job listing computes why a job is waiting,
// because each computation scans all devices.
const maxLimitWaits = 100

// limitWaits finds the jobs in a list that are blocked by a hard limit, the cap on how many GPUs
// their owner can occupy. The zero value is ready for use.
type limitWaits struct {
	counted map[string]int64
	reached map[string]bool // users with an earlier job that the limit blocks, which can hold back later jobs
	known   map[limitShape]bool
}

// limitShape is the cache key of limitWaits. It has the properties of a job that determine whether
// its owner's GPU limit blocks it.
type limitShape struct {
	user, selector, pinned string
	perHost, hosts         int
	service, behind        bool
}

// includes reports whether a queued job is blocked by its owner's hard limit. Call it in queue
// order.
func (w *limitWaits) includes(v *view, j *model.Job) bool {
	most, limited := v.HardLimit(j.Submitter)
	if !limited || j.Preemptible || j.NoGPU || j.Gates != 0 {
		return false
	}
	if w.known == nil {
		*w = limitWaits{counted: v.Counted(), reached: map[string]bool{}, known: map[limitShape]bool{}}
		if r := v.Reservation(); r != nil && r.Promise {
			w.counted[v.Job(r.Job).Submitter] += int64(len(r.Devices)) // may overcount the user's GPUs
		}
	}
	shape := limitShape{
		user: j.Submitter, selector: j.Selector, pinned: j.Pinned, perHost: max(j.PerHost(), len(j.PinnedDevices())), hosts: int(max(j.Hosts, 1)),
		service: j.Serves != nil, behind: w.reached[j.Submitter],
	}
	if !shape.behind && w.counted[j.Submitter]+int64(shape.hosts*shape.perHost) <= most {
		return false
	}
	waits, known := w.known[shape]
	if !known && len(w.known) < maxLimitWaits {
		waits = slices.ContainsFunc(v.WaitingAt(j.Number, v.now.UnixMilli()), func(r fsm.WaitReason) bool { return r.Code == fsm.WaitLimit })
		w.known[shape], w.reached[j.Submitter] = waits, waits || shape.behind
	}
	return waits
}
