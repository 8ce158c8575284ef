package main

import (
	"slices"
	"syscall"
	"time"

	"rcd/client"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
	"rcd/model"
)

const (
	// dividedGPU is an additional GPU of dividedHost, whose number of parts changes during a run.
	dividedHost, dividedGPU = "host2", "gpu2"
	// smallVRAM is the GPU memory of the jobs that may share a GPU. It fits on every part.
	smallVRAM = 10 << 30
)

// addDividedGPU adds dividedGPU in two parts to a cluster. others is the number of its other devices.
func addDividedGPU(c *e2e.Cluster, t *program, others int) *faults.Divided {
	host := c.Hosts[slices.IndexFunc(c.Hosts, func(p *e2e.Proc) bool { return p.ID == dividedHost })]
	d := &faults.Divided{Host: host, GPU: dividedGPU, Parts: 2}
	host.End(syscall.SIGTERM)
	c.SetParts(host, d.GPU, d.Parts)
	host.Start(t)
	c.WaitReady(others + d.Parts)
	return d
}

// dividedDevices returns the IDs that dividedGPU can have in any division.
func dividedDevices() (ids []string) {
	for parts := 1; parts <= faults.MostParts; parts++ {
		ids = append(ids, model.PartNames(model.DeviceID(dividedHost, dividedGPU), parts)...)
	}
	return ids
}

// presentDevices returns the number of devices that the hosts declare now.
func (l *load) presentDevices() int {
	if l.divided == nil {
		return len(l.h.Devices)
	}
	return len(l.h.Devices) - len(dividedDevices()) + l.divided.Parts
}

// part runs a job or a hold that states its GPU memory or names a part. Some of them outlast a
// restart of the agent.
func (l *load) part(u *user) bool {
	o := l.resumable(u, 2+u.rand.IntN(20))
	o.Selector, o.VRAMBytes = "", smallVRAM
	if parts := l.seenParts(); len(parts) > 0 && u.rand.IntN(3) == 0 {
		o.DeviceID, o.VRAMBytes = parts[u.rand.IntN(len(parts))], 0
	}
	switch u.rand.IntN(4) {
	case 0:
		return l.holdPart(u, o)
	case 1:
		o.Preemptible, o.Retries = true, 1
	}
	id, ok := l.submit(u, "part", o, 0)
	return ok && l.watch(u, id, u.mark(), 0)
}

// holdPart briefly holds a device that a job with these options could get.
func (l *load) holdPart(u *user, job client.SubmitOptions) bool {
	id, ok := l.submit(u, "hold", client.SubmitOptions{
		DeviceID: job.DeviceID, VRAMBytes: job.VRAMBytes, Submitter: job.Submitter,
		Kind: "hold", Reason: u.mark(), NoWait: true, MaxRuntime: time.Hour,
	}, 0)
	if !ok {
		return false
	}
	l.pause(time.Duration(u.rand.IntN(500)) * time.Millisecond)
	l.release(u, id, job.Submitter)
	return l.ended(u, id)
}

// seenParts returns the parts in the last read.
func (l *load) seenParts() (ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.h.Reads); n > 0 {
		for _, d := range l.h.Reads[n-1].Devices {
			if history.IsPart(d.ID) {
				ids = append(ids, d.ID)
			}
		}
	}
	return ids
}
