package gpu

import (
	"slices"
	"strconv"
	"strings"

	"rcd/agent/probe"
	"rcd/agent/proc"
)

// This file finds jobs that have never opened their GPUs. Any doubt counts as use.

// Unopened reports whether every read since a job's start has shown that it has no process on its GPUs.
// It returns false for a job inside another one, for a job of an earlier agent, and unless all of the
// job's devices are NVIDIA GPUs.
func (h *Health) Unopened(job Job) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.meters[job]
	if m == nil || !m.unopened {
		return false
	}
	if m.Used.PeakGPUBytes > 0 || m.Used.GPUPercentSum > 0 { // a short process may run between two reads
		return false
	}
	return len(m.Devices) > 0 && len(m.Used.Conditions()) == len(m.Devices)
}

// meterOpening applies a read, which may have failed, to the jobs on a device. The caller holds mu.
func (h *Health) meterOpening(t *tenancy, o observation) {
	blind := o.err != nil || o.use.Unlisted || o.wsl || t.lease == nil
	if !blind && !h.seesHostPIDs { // the driver may omit processes, so only their memory would show them
		blind = !t.lease.Examined || h.of(t.name).coherent
	}
	if !blind && !slices.ContainsFunc(o.use.Processes, func(p probe.Process) bool { return h.mayWorkFor(t.lease, p) }) {
		return
	}
	for _, m := range h.measuring(t.name) {
		m.unopened = false
	}
}

// mayWorkFor reports whether a process on a GPU may belong to a lease, or compute on its behalf, as an
// MPS server or a container that the job has started does.
func (h *Health) mayWorkFor(l *lease, p probe.Process) bool {
	whose := l.Seen[p.PID]
	switch {
	case !h.seesHostPIDs, whose.Leased, p.Command == "nvidia-cuda-mps":
		return true
	case whose.Job != 0, whose.Stray, system[p.Command], isOfDesktop(p):
		return false
	}
	return whose.Start == 0 || whose.Start >= l.Since
}

// HidesGPUs reports whether a process of a job was started with a CUDA_VISIBLE_DEVICES that may hide the
// job's GPUs. given is the value that the agent chose, or "", and count is the number of GPUs.
func HidesGPUs(job proc.Target, given string, count int) bool {
	own := strings.FieldsFunc(given, func(r rune) bool { return r == ',' })
	return slices.ContainsFunc(proc.Values(job, cudaVisible), func(value string) bool {
		first, _, _ := strings.Cut(value, ",") // CUDA ignores everything from the first invalid entry on
		index, err := strconv.ParseUint(first, 10, 16)
		isOwnIndex := err == nil && int(index) < count
		return !isOwnIndex && !slices.Contains(own, first)
	})
}
