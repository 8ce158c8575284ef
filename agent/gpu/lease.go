package gpu

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/internal/text/typed"
)

// This file decides whose the processes and the memory on a GPU are.

// beforeTimeout limits the read before a job, which delays its start.
const beforeTimeout = 2 * time.Second

// lease is what is known of the last lease on a GPU. It is kept until the GPU is clean after it.
type lease struct {
	Number uint64 `cbor:"1,keyasint"`
	// Examined: the memory of the GPU was read just before the lease; Unowned bytes were in use by no process.
	Examined bool   `cbor:"2,keyasint"`
	Unowned  uint64 `cbor:"3,keyasint"`
	// Since is when it began, in ticks since boot; 0: not known.
	Since uint64 `cbor:"4,keyasint"`
	// Seen are the processes of the last read, by PID. It is replaced, never changed.
	Seen map[int]owner `cbor:"5,keyasint"`
	// Dirty: the check after it has failed.
	Dirty bool `cbor:"6,keyasint"`
	// Used and Exact are as in the probe.Use before the lease.
	Used  uint64 `cbor:"7,keyasint"`
	Exact bool   `cbor:"8,keyasint"`
	// Listed is set once the driver has returned the GPU's process list during this lease. A later
	// read without that list then cannot prove that the job's processes are gone; see missedBy.
	Listed bool `cbor:"9,keyasint"`
	// Accounted is true as long as none of the lease's finished jobs can have left a process
	// behind. JobEnded clears it, but only if the agent runs in a PID namespace (see namespace.go).
	Accounted bool `cbor:"10,keyasint"`
}

// hasMemory reports whether the queries of the memory have succeeded in a read.
func hasMemory(use probe.Use) bool { return use.Exact || use.TotalBytes+use.UsedBytes > 0 }

// missedBy reports whether a read lacks a query that has worked before, and that would show what the
// lease has left.
func (l *lease) missedBy(use probe.Use) bool {
	hasProcess := slices.ContainsFunc(slices.Collect(maps.Values(l.Seen)), func(o owner) bool { return o.Leased })
	lacksMemory := l.Examined && !hasMemory(use)
	lacksProcesses := l.Listed && use.Unlisted && hasProcess
	return lacksMemory || lacksProcesses
}

// owner says whose a process on a GPU is. The driver may list it after it has left the process table.
type owner struct {
	Start uint64 `cbor:"1,keyasint"` // as in proc.ID; 0: it was never in the process table
	// Leased: it belongs to the lease on the GPU, or may.
	Leased bool   `cbor:"2,keyasint"`
	Job    uint64 `cbor:"3,keyasint"` // of this lease or of another one on the GPU; 0: none is known
	// Stray: it belongs to a job of another GPU.
	Stray bool `cbor:"-"`
}

// Tree contains the processes of a job.
type Tree struct {
	Job
	proc.Target
	Leased []string // the devices of its lease
	UUIDs  []string // of its GPUs when it started
}

// system contains the short names of processes that serve every job on a GPU and may start with
// one: the X server and its clients, the MPS server, and the monitor of NVIDIA. The kernel limits
// these names to 15 bytes.
var system = map[string]bool{
	"Xorg": true, "Xwayland": true, "gnome-shell": true,
	"nvidia-cuda-mps": true, "nvidia-persiste": true, "nv-hostengine": true,
}

// sighting is what the process table shows of a process on a GPU.
type sighting struct {
	start   uint64 // as in proc.ID; 0: not visible
	running bool
	// job is the process's job if that job has a device on this GPU. Otherwise the job is in stray.
	job, stray Job
}

// sight looks up the processes on a device's GPU in the process table. In a PID namespace of its own,
// the agent does not find those of the host.
func (h *Health) sight(device string, processes []probe.Process) map[int]sighting {
	trees := sync.OnceValue(func() []Tree {
		if h.Trees == nil {
			return nil
		}
		return h.Trees()
	})
	all := make(map[int]sighting, len(processes))
	for _, p := range processes {
		id, err := proc.Identify(p.PID)
		if err != nil {
			all[p.PID] = sighting{running: proc.OfAnotherUser(p.PID)}
			continue
		}
		seen := sighting{start: id.Start}
		switch i := slices.IndexFunc(trees(), func(t Tree) bool { return t.Contains(id) }); {
		case i < 0:
		case h.seesHostPIDs && h.devices.isStray(trees()[i], device):
			seen.stray = trees()[i].Job
		default:
			seen.job = trees()[i].Job
		}
		seen.running = proc.Alive(id) // last, because a process that ends leaves its tree
		all[p.PID] = seen
	}
	return all
}

// ownerOf decides whose a process is. active: the lease has not ended, and has the whole GPU.
func (l *lease) ownerOf(p probe.Process, now sighting, active bool) owner {
	was, known := l.Seen[p.PID]
	known = known && (was.Start == now.start || was.Start == 0 || now.start == 0)
	switch {
	case now.job != Job{}:
		return owner{Start: now.start, Leased: now.job.Lease == l.Number, Job: now.job.Job}
	case now.stray != Job{}:
		return owner{Start: now.start, Stray: true}
	case known:
		return was
	case now.running, system[p.Command], !active, now.start != 0 && now.start < l.Since:
		return owner{Start: now.start}
	}
	return owner{Start: now.start, Leased: true}
}

// observation is one read of a GPU's use.
type observation struct {
	use       probe.Use
	err       error
	begun     time.Time
	sightings map[int]sighting
	wsl       bool
}

// read reads the use of a device's GPU and updates what depends on it, for all devices on the GPU. left
// describes what the last lease of device still has there. With begins, its lease starts from this state.
func (h *Health) read(ctx context.Context, device string, begins bool) (left string, err error) {
	all := h.tenantsOf(device)
	o := observation{begun: time.Now()}
	o.use, o.err = h.lib.Use(ctx, h.devices.UUID(device))
	if o.err == nil {
		o.sightings = h.sight(device, o.use.Processes)
	}
	o.wsl = h.onWSL()

	h.mu.Lock()
	s := h.of(device)
	s.answered = s.answered || o.err == nil || errors.Is(o.err, probe.ErrLost)
	s.responds = o.err == nil
	if s.coherent {
		o.use.UsedBytes -= unowned(o.use)
	}
	if s.responds {
		sized := s.withHostMemory(o.use)
		s.memory, s.memoryRead = memory{sized.UsedBytes, sized.TotalBytes}, time.Now()
	}
	var updates []leaseUpdate
	for _, t := range all {
		if u, ok := h.updateLease(t, o, begins && t.name == device); ok {
			updates = append(updates, u)
			if t.name == device {
				left = u.left
			}
		}
	}
	for _, t := range all {
		h.meterOpening(t.tenancy, o)
	}
	var excesses []Excess
	var strays []Stray
	if s.responds {
		h.updateOutside(s, o, updates)
		excesses, strays = s.takeExcesses(o, updates), s.takeStrays(o)
	}
	h.mu.Unlock()
	if h.Kill != nil {
		for _, e := range excesses {
			h.Kill(e)
		}
	}
	if h.KillStray != nil {
		for _, stray := range strays {
			h.KillStray(stray)
		}
	}
	return left, o.err
}

// leaseUpdate is what a read has shown about the lease of one device.
type leaseUpdate struct {
	*tenancy
	judged   *lease // the device's lease, or a placeholder without one; Seen is from this read
	underway bool   // the lease began before the read, and has not ended
	left     string // see leftovers
}

// updateLease applies a read to one device. It returns false if the read says nothing about the
// device's lease. The caller holds mu.
func (h *Health) updateLease(t tenants, o observation, begins bool) (leaseUpdate, bool) {
	// On a part, only what is proven counts for the lease. Anything else may be a neighbor's.
	l, use, alone := t.was, o.use, t.parts == 1
	switch {
	case begins:
		l = &lease{Examined: alone && o.err == nil && hasMemory(use), Unowned: unowned(use), Used: use.UsedBytes, Exact: use.Exact}
		l.Accounted = true
		if len(t.holders) > 0 {
			l.Number = t.holders[0].Lease
		}
		t.lease = l
		h.saveSoon()
	case l != t.lease && t.lease != nil:
		return leaseUpdate{}, false // the read is older than the lease
	case t.lease == nil:
		l = &lease{}
	}
	staysDirty := l.Dirty && l.missedBy(use)
	if o.err != nil || staysDirty {
		return leaseUpdate{}, false
	}
	l.Listed = l.Listed || !use.Unlisted
	active := len(t.holders) > 0 && t.holders[0].Lease == l.Number
	u := leaseUpdate{tenancy: t.tenancy, judged: l, underway: active && !begins}
	seen := make(map[int]owner, len(use.Processes))
	if o.begun.Before(t.begun) {
		maps.Copy(seen, l.Seen) // a slow read must not forget the processes that a later one has found
	} else {
		t.begun = o.begun
	}
	for _, p := range use.Processes {
		seen[p.PID] = l.ownerOf(p, o.sightings[p.PID], u.underway && alone)
		matters := alone || seen[p.PID].Leased // a neighbor's processes are stored with its own lease
		if t.lease != nil && matters && seen[p.PID] != l.Seen[p.PID] {
			h.saveSoon()
		}
	}
	l.Seen = seen
	h.meterMemory(t.tenancy, use, seen)
	u.left = l.leftovers(use, o.wsl)
	if u.left == "" && !active && t.lease != nil {
		t.lease = nil
		h.saveSoon()
	}
	return u, true
}

// readAll reads the use of the GPUs of devices concurrently, and returns the errors by device.
func (h *Health) readAll(ctx context.Context, devices []string, begins bool) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, beforeTimeout)
	defer cancel()
	errs := make([]error, len(devices))
	var wait sync.WaitGroup
	for i, device := range devices {
		if h.Watches(device) {
			wait.Go(func() { _, errs[i] = h.read(ctx, device, begins) })
		}
	}
	wait.Wait()
	h.chargeUnified(devices)
	failed := map[string]error{}
	for i, err := range errs {
		if err != nil {
			failed[devices[i]] = err
		}
	}
	return failed
}

// unowned returns the memory that is in use by no process.
func unowned(use probe.Use) uint64 {
	left := use.UsedBytes
	for _, p := range use.Processes {
		left -= min(left, p.UsedBytes)
	}
	return left
}

// coherent matches the models whose memory is by default a NUMA node of the host, in which the kernel
// also keeps its page cache (NVIDIA, "Understanding Memory Management on Hardware-Coherent Platforms").
var coherent = regexp.MustCompile(`(?i)\b(GH200|GB200|GB300)\b`)

// holdsPageCache reports whether the memory usage that a GPU model reports can include the host
// kernel's page cache.
func holdsPageCache(model string) bool {
	return coherent.MatchString(model) || probe.IsIntegrated(model)
}

// SetModels records the model and memory of each GPU. labels is keyed by device, as Devices.Look
// returns it. On models whose memory can hold the page cache, memory that belongs to no process is
// attributed to the kernel and ignored. Call it after each scan: it also starts to receive the errors
// of GPUs that the scan has found.
func (h *Health) SetModels(labels map[string]map[string]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.scanned)
	h.scanned = make(chan struct{})
	for device, facts := range labels {
		if name := facts["model"]; name != "" {
			h.of(device).coherent = holdsPageCache(name)
		}
		if facts["vram"] != "" {
			h.of(device).unified = facts["unified_memory"] == "true"
			bytes, _ := typed.Size(facts["vram"]) // 0 if it is no size
			h.of(device).vram = uint64(bytes)
		}
	}
}

// onWSL reports whether the host is WSL2, whose GPUs are behind /dev/dxg. Windows uses them too, and the
// driver does not list its programs.
func (h *Health) onWSL() bool {
	_, err := os.Lstat(filepath.Join("/", h.devices.Root, "dev/dxg"))
	return err == nil
}

// Before records what uses the GPUs of devices before the first job of a lease. A GPU that does not
// respond in time does not delay the job any longer.
func (h *Health) Before(ctx context.Context, devices []string) {
	for device, err := range h.readAll(ctx, devices, true) {
		if !errors.Is(err, probe.ErrAbsent) { // the check after the job reports that
			h.devices.Log.Warn("GPU not examined before a job", "device", device, "err", err)
		}
	}
}

// Began sets the time since which jobs of a lease may have processes on devices, in ticks since
// boot. The first job of the lease defines it.
func (h *Health) Began(devices []string, since uint64) {
	for _, device := range devices {
		holders := h.holders(device)
		if len(holders) == 0 || !h.Watches(device) {
			continue
		}
		h.mu.Lock()
		t := h.on(device)
		if t.lease == nil || t.lease.Number != holders[0].Lease { // an earlier agent has not stored it
			t.lease = &lease{Number: holders[0].Lease}
		}
		if t.lease.Since == 0 || since < t.lease.Since {
			t.lease.Since = since
		}
		h.mu.Unlock()
	}
}

// LeaseOver deletes the data about a lease on devices, except what Passed needs after a failed Verify.
func (h *Health) LeaseOver(devices []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, device := range devices {
		t := h.on(device)
		if t.lease != nil || len(t.errors) > 0 {
			h.saveSoon()
		}
		if t.lease != nil && !t.lease.Dirty {
			t.lease = nil
		}
		clear(t.errors)
		clear(t.killed)
	}
}
