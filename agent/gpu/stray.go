package gpu

import (
	"cmp"
	"slices"
	"time"

	"rcd/model"
)

// This file finds jobs that compute on a GPU that is not theirs, which is possible without the device
// filter. For the GPU's own jobs, such a process counts as use outside rc. An agent in a PID namespace
// finds none, because the driver's PIDs may be those of other processes there.

// Stray describes a job that keeps GPU memory on a GPU on which its lease has no device.
type Stray struct {
	Job   Job
	GPU   string
	Bytes uint64
}

// isStray reports whether it is certain that a job's lease has no device on the GPU of a device.
// Comparing names is not enough: an operator can rename or exchange devices while their jobs run, and
// the driver also lists the processes of a MIG slice under the whole GPU.
func (d *Devices) isStray(t Tree, device string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	here := d.bound[d.cardName(device)]
	mayBeHere := func(name string) bool {
		own, isGPU := d.bound[d.cardName(name)]
		if !isGPU {
			return !model.IsSlot(name)
		}
		samePCI := own.PCI != "" && own.PCI == here.PCI
		return samePCI || cmp.Or(own.Parent, own.UUID) == cmp.Or(here.Parent, here.UUID)
	}
	return !slices.Contains(t.UUIDs, here.UUID) && !slices.ContainsFunc(t.Leased, mayBeHere)
}

// takeStrays returns the jobs to kill after a read. Libraries open small contexts on other GPUs by
// accident, and EGL opens one on the first GPU, so only lasting computation counts. The caller holds mu.
func (s *state) takeStrays(o observation) (all []Stray) {
	bytes := map[Job]uint64{}
	for _, p := range o.use.Processes {
		if job := o.sightings[p.PID].stray; job != (Job{}) && !p.Draws && p.UsedBytes >= outsideBytes {
			bytes[job] += p.UsedBytes
		}
	}
	since := map[Job]time.Time{}
	for job := range bytes {
		since[job] = cmp.Or(s.straying[job], time.Now())
		if o.begun.Sub(since[job]) >= lastingFor {
			all = append(all, Stray{Job: job, GPU: s.whole.name, Bytes: bytes[job]})
		}
	}
	s.straying = since
	return all
}
