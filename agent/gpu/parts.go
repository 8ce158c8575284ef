package gpu

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rcd/agent/probe"
	"rcd/internal/clock"
	"rcd/model"
)

// This file keeps the jobs on the parts of a GPU within their memory limits, and finds the memory
// that belongs to none of them.

// limit returns the memory limit of each of a GPU's parts, or 0 if the GPU's size is not known.
func (s *state) limit(parts int) uint64 { return model.PartBytes(s.size(), parts) }

// size returns the GPU's memory in bytes, or 0 if it is not known. The label comes first, because the
// labels of the parts are derived from it.
func (s *state) size() uint64 { return cmp.Or(s.vram, s.memory.size) }

// partSize returns the limit of the parts that a GPU offers now, or 0 if it offers none.
func (h *Health) partSize(s *state) uint64 {
	if parts := len(h.devices.Parts(s.whole.name)); parts > 0 {
		return s.limit(parts)
	}
	return 0
}

// memoryOf returns a device's used and total memory. For a part, these are its lease's use and its limit.
func (s *state) memoryOf(t *tenancy) memory {
	if t.parts == 1 {
		return s.memory
	}
	return memory{used: t.bytes, size: s.limit(t.parts)}
}

// isOffered reports whether a device can get new leases, unlike a part of an earlier division.
func (h *Health) isOffered(t *tenancy) bool {
	return t.parts == 1 || t.parts == len(h.devices.Parts(h.devices.cardName(t.name)))
}

// isCurrent reports whether a device is offered or still has a job. The caller holds mu.
func (h *Health) isCurrent(t *tenancy) bool { return h.isOffered(t) || len(h.measuring(t.name)) > 0 }

// isClean reports whether a device has neither a lease nor leftovers. Leftovers from another division
// of the GPU count against every device of this division.
func (s *state) isClean(t *tenancy) bool {
	return t.lease == nil && !slices.ContainsFunc(s.tenancies, func(other *tenancy) bool {
		return other.parts != t.parts && other.lease != nil && other.lease.Dirty
	})
}

// Excess describes a lease that uses more GPU memory than its part allows. Job is the lease's largest
// job, which is the one to kill.
type Excess struct {
	Job    Job
	Device string
	// Own is the memory of the job, and Used that of the whole lease, in bytes.
	Own, Used, Limit uint64
}

// takeExcesses returns the jobs to kill after a read, each only once. A process counts only if it is
// proven to belong to a job. The driver lists an exited process until its memory is free, while the
// next one may already be allocating. That memory therefore counts only if it is still allocated after
// lastingFor, as when a forked child keeps the GPU's files open. The caller holds mu.
func (s *state) takeExcesses(o observation, updates []leaseUpdate) (all []Excess) {
	exited := map[int]time.Time{}
	for _, p := range o.use.Processes {
		if !o.sightings[p.PID].running {
			exited[p.PID] = cmp.Or(s.exited[p.PID], time.Now())
		}
	}
	s.exited = exited
	for _, u := range updates {
		if u.parts == 1 || !u.underway {
			continue
		}
		e := Excess{Job: Job{Lease: u.judged.Number}, Device: u.name, Limit: s.limit(u.parts)}
		byJob := map[uint64]uint64{}
		for _, p := range o.use.Processes {
			whose := u.judged.Seen[p.PID]
			since, hasExited := exited[p.PID]
			beingFreed := hasExited && o.begun.Sub(since) < lastingFor
			if !whose.Leased || beingFreed || u.killed[whose.Job] {
				continue
			}
			e.Used += p.UsedBytes
			byJob[whose.Job] += p.UsedBytes
			if byJob[whose.Job] > e.Own {
				e.Job.Job, e.Own = whose.Job, byJob[whose.Job]
			}
		}
		if e.Limit > 0 && e.Used > e.Limit {
			u.killed[e.Job.Job] = true
			all = append(all, e)
		}
	}
	return all
}

// lastingFor is how long unexplained memory must stay before it counts as foreign. The driver takes a
// second or two to free the memory of a large process. A decision can take twice this
// long, which must be less than cleanWithin.
const lastingFor = 3 * time.Second

// lasting filters out the short peaks of an amount of memory.
type lasting struct {
	now   uint64    // the amount in the last read
	bytes uint64    // the amount that has been present for at least lastingFor
	low   uint64    // the minimum in the current window
	since time.Time // the start of the current window
}

func (l *lasting) update(now uint64) {
	l.now, l.bytes, l.low = now, min(l.bytes, now), min(l.low, now)
	if time.Since(l.since) >= lastingFor {
		l.bytes, l.low, l.since = l.low, now, time.Now()
	}
}

// foreignUse returns the use of a divided GPU that belongs to none of its leases. It excludes the
// leftovers of a lease on a part, because they already keep that part out of service.
//
// While jobs run, memory without a running process is unexplained. It may belong to a process that
// ended before it was seen, or have been allocated between two queries of the driver. It counts only
// if it lasts. The caller holds mu.
func (h *Health) foreignUse(s *state, use probe.Use, o observation, updates []leaseUpdate) probe.Use {
	inUse := slices.ContainsFunc(updates, func(u leaseUpdate) bool { return u.underway })
	ofLease := func(p probe.Process) bool {
		return o.sightings[p.PID].job != Job{} || slices.ContainsFunc(updates, func(u leaseUpdate) bool {
			outOfService := u.judged.Dirty && u.parts > 1 && h.isOffered(u.tenancy)
			return u.judged.Seen[p.PID].Leased && (u.underway || outOfService)
		})
	}
	foreign := probe.Use{TotalBytes: use.TotalBytes, Unlisted: use.Unlisted}
	unexplained := unowned(use)
	for _, p := range use.Processes {
		switch {
		case ofLease(p):
		case inUse && !o.sightings[p.PID].running:
			unexplained += p.UsedBytes
		default:
			foreign.Processes = append(foreign.Processes, p)
			foreign.UsedBytes += p.UsedBytes
		}
	}
	switch {
	case !inUse:
		s.unexplained = lasting{now: unexplained, bytes: unexplained, low: unexplained, since: time.Now()}
	case !use.Unlisted: // without the list, all memory of the jobs would be unexplained
		s.unexplained.update(unexplained)
	}
	foreign.UsedBytes += s.unexplained.bytes
	return foreign
}

// awaitUnexplained runs after a lease on a part. If there is enough unexplained memory to make the
// parts full, it waits until that memory is freed or counts as foreign. The lease cannot be blamed for
// the memory, but the next job must not start beside it.
func (h *Health) awaitUnexplained(ctx context.Context, device string) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(h.CleanWithin, cleanWithin))
	defer cancel()
	undecided := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		s := h.of(device)
		half := h.partSize(s) / 2
		return half > 0 && s.unexplained.now > half && s.unexplained.bytes <= half
	}
	for undecided() && clock.Sleep(ctx, cleanAgain) == nil {
		if _, err := h.read(ctx, device, false); err != nil {
			return // the check after the next job reports a driver that keeps failing
		}
	}
}

const (
	// contextBytes is what a process needs on a GPU apart from its framework's allocator.
	contextBytes = 768 << 20
	// maxFraction is vLLM's default. vLLM refuses to start unless its fraction is free, so this
	// leaves room for a desktop.
	maxFraction = 0.9
)

// Fraction returns the fraction of its GPU's memory that a framework may allocate on a device.
func (h *Health) Fraction(device string) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, parts := h.of(device), h.on(device).parts
	limit := s.limit(parts)
	if limit <= contextBytes { // the size is not known, as on a simulated device
		return maxFraction / float64(parts)
	}
	return min(float64(limit-contextBytes)/float64(s.size()), maxFraction)
}
