package gpu

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

// This file measures what each job uses of its GPUs.

const (
	// sampleEvery is the interval between two samples while a job is younger than youngFor. The driver
	// averages the utilisation over up to a second. After that the interval is sampleOldEvery, and a
	// sample counts once for each second, so that the start of a job weighs no more than the rest.
	sampleEvery    = time.Second
	youngFor       = time.Minute
	sampleOldEvery = 5 * time.Second
	// sampleAfter is the age of a job before which the utilisation is mostly that of the job before.
	sampleAfter = 500 * time.Millisecond
)

// meter has the figures of one job.
type meter struct {
	Job     Job             `cbor:"1,keyasint"`
	Inside  bool            `cbor:"2,keyasint"` // it runs inside a hold or a job, whose figures include it
	Used    model.Resources `cbor:"3,keyasint"`
	Devices []string        `cbor:"4,keyasint"`
	// Loose is tenancy.loose just before the job, by device; missing: not known. It is never changed.
	Loose map[string]uint64 `cbor:"5,keyasint"`
	// Shared is set once a job on another part of the GPU has been seen.
	Shared bool `cbor:"6,keyasint,omitempty"`

	claimed  bool                 // this agent has the job
	unopened bool                 // see Unopened
	from     time.Time            // since when it is measured; zero: its processes do not run
	sampled  map[string]time.Time // the last read that was counted, by device
}

// Admit reads the GPUs of devices just before a job starts on them, as the base of its figures, of its
// Warnings, and for the first job of a lease, of Verify. inside: it is not the first. The caller must call
// Forget.
func (h *Health) Admit(ctx context.Context, job Job, devices []string, inside bool) {
	if inside {
		h.readAll(ctx, devices, false)
	} else {
		h.Before(ctx, devices)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &meter{Job: job, Inside: inside, Devices: devices, Loose: map[string]uint64{}, claimed: true, unopened: !inside}
	for _, device := range devices {
		if t := h.on(device); t.parts == 1 && h.of(device).responds {
			m.Loose[device] = t.loose
			h.saveSoon()
		}
	}
	h.meters[job] = m
}

// Adopt is Admit for a job of an earlier agent, whose figures continue. It must be called before Run.
func (h *Health) Adopt(job Job, devices []string, inside bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.meters[job] == nil {
		h.meters[job] = &meter{Job: job, Inside: inside, Devices: devices}
	}
	h.meters[job].claimed = true
	for _, device := range devices {
		h.on(device) // creates the tenancy that sampleDue looks for
	}
}

// Measure samples the GPUs of a job, whose processes run, until stop is called.
func (h *Health) Measure(job Job) (stop func()) {
	set := func(from time.Time) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if m := h.meters[job]; m != nil {
			m.from, m.sampled = from, map[string]time.Time{}
			h.listConditions(m)
		}
	}
	set(time.Now())
	return func() { set(time.Time{}) }
}

// Resources returns what a job has used of its GPUs so far.
func (h *Health) Resources(job Job) model.Resources {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.meters[job]; m != nil {
		return m.Used
	}
	return model.Resources{}
}

// Forget deletes the figures of a job.
func (h *Health) Forget(job Job) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.meters, job)
}

// measuring returns the meters of the jobs that run on a device. The caller holds mu.
func (h *Health) measuring(device string) (all []*meter) {
	for _, m := range h.meters {
		if !m.from.IsZero() && slices.Contains(m.Devices, device) {
			all = append(all, m)
		}
	}
	return all
}

// meterMemory takes the result of a read. A job has the memory of its processes, and what no job is known
// for, as far as that has grown since its start on a whole GPU. The caller holds mu.
func (h *Health) meterMemory(t *tenancy, use probe.Use, seen map[int]owner) {
	t.loose = unowned(use)
	byJob, ofLease := map[uint64]uint64{}, uint64(0)
	for _, p := range use.Processes {
		switch whose := seen[p.PID]; {
		case !whose.Leased:
		case whose.Job == 0:
			t.loose += p.UsedBytes
		default:
			byJob[whose.Job] += p.UsedBytes
			ofLease += p.UsedBytes
		}
	}
	t.byJob, t.bytes = byJob, ofLease
	for _, m := range h.measuring(t.name) {
		bytes := ofLease
		if m.Inside {
			bytes = byJob[m.Job.Job]
		}
		if before, known := m.Loose[t.name]; known && t.loose > before {
			bytes += t.loose - before
		}
		if bytes > m.Used.PeakGPUBytes {
			m.Used.PeakGPUBytes = bytes
			h.saveSoon()
		}
	}
}

// sampleDue starts a sample of each GPU whose jobs need one. A GPU that hangs delays no other.
func (h *Health) sampleDue(ctx context.Context, wait *sync.WaitGroup) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.gpus {
		var meters []*meter
		var device string // any one with a job, because a read covers the whole GPU
		for _, t := range s.tenancies {
			if found := h.measuring(t.name); len(found) > 0 {
				meters, device = append(meters, found...), t.name
			}
		}
		if len(meters) == 0 {
			continue
		}
		young := slices.ContainsFunc(meters, func(m *meter) bool { return time.Since(m.from) < youngFor })
		divided := slices.ContainsFunc(meters, func(m *meter) bool { return slices.ContainsFunc(m.Devices, h.devices.IsPart) })
		often := young || divided || s.unified // the limits of parts and the guard of the host's memory need recent figures
		tooSoon := !often && time.Since(s.sampled) < sampleOldEvery-sampleEvery/2
		if s.sampling || tooSoon {
			continue
		}
		s.sampling, s.sampled = true, time.Now()
		wait.Go(func() { h.sample(ctx, device) })
	}
}

// sample reads a device, and adds its utilisation and clocks to the figures of its jobs. ReadSimulated reads
// simulated devices.
func (h *Health) sample(ctx context.Context, device string) {
	h.readStates(ctx, []string{h.devices.cardName(device)})
	h.readAll(ctx, []string{device}, false)
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.of(device)
	s.sampling = false
	for _, t := range s.tenancies {
		h.addSample(s, t)
	}
}

// addSample adds the last state of a GPU to the figures of the jobs on one of its devices. The
// driver does not report the utilisation of a part. The caller holds mu.
func (h *Health) addSample(s *state, t *tenancy) {
	device := t.name
	for _, m := range h.measuring(device) {
		last, counted := m.sampled[device]
		if !counted {
			last = m.from
		}
		measured := s.last.Measured || s.last.Clocks.HasReasons
		if !measured || !s.read.After(last) || s.read.Sub(m.from) < sampleAfter {
			continue
		}
		seconds := uint64(min(max(s.read.Sub(last).Round(sampleEvery), sampleEvery), sampleOldEvery) / sampleEvery)
		if s.last.Measured && t.parts == 1 {
			m.Used.GPUSamples += seconds
			m.Used.GPUPercentSum += seconds * uint64(math.Round(100*min(max(s.last.Utilization, 0), 1)))
		}
		h.changeConditions(m, device, func(c *model.GPUConditions) { addClocks(c, s.last.Clocks, uint32(seconds)) })
		m.sampled[device] = s.read
		if time.Since(h.saved) >= saveEvery {
			h.saveSoon()
		}
		h.unsaved = true
	}
}
