package gpu

import (
	"slices"

	"rcd/agent/probe"
	"rcd/agent/proc"
)

// chargeUnified makes what each job had on GPUs with unified memory in their last reads count as its
// memory on the host. It does nothing unless one of devices is such a GPU.
func (h *Health) chargeUnified(devices []string) {
	h.mu.Lock()
	unified := slices.ContainsFunc(devices, func(device string) bool { return h.of(device).unified })
	h.mu.Unlock()
	if !unified || h.Trees == nil {
		return
	}
	trees := h.Trees()
	h.mu.Lock() // also for the writes, so that an older sum never replaces a newer one
	defer h.mu.Unlock()
	for _, tree := range trees {
		var bytes uint64
		for _, s := range h.gpus {
			for _, t := range s.tenancies {
				if s.unified {
					bytes += t.byJob[tree.Job.Job]
				}
			}
		}
		_ = proc.ChargeGPUMemory(tree.Cgroup, bytes) // a job without a cgroup has no share
	}
}

// withHostMemory completes the use of a GPU for which the driver has no total, because its memory is that of
// the host. The total is then its label vram, and its processes have all that is used.
func (s *state) withHostMemory(use probe.Use) probe.Use {
	if !s.unified || use.TotalBytes != 0 || use.Unlisted {
		return use
	}
	use.TotalBytes, use.UsedBytes = s.vram, 0
	for _, p := range use.Processes {
		use.UsedBytes += p.UsedBytes
	}
	return use
}
