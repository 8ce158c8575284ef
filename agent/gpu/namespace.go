package gpu

import (
	"maps"

	"rcd/agent/proc"
)

// If the agent runs in a PID namespace, such as a rented container, the driver reports host PIDs
// that the agent cannot match to its jobs. The agent can then rule out that a GPU process belongs
// to a job only if it knows that all of the job's processes have ended.

// Ending describes a job whose processes should have ended.
type Ending struct {
	Tree proc.Target
	// Container means that an engine ran the job, possibly outside the agent's PID namespace.
	Container bool
	// Doubtful means that the job's supervisor has not confirmed the end of all its processes.
	Doubtful bool
}

// JobEnded notes whether a job may have left a process on devices. It must be called for each job of a
// lease before Verify, and may write to disk.
func (h *Health) JobEnded(devices []string, e Ending) {
	if h.seesHostPIDs || !h.Watches(devices...) {
		return
	}
	survivors, err := proc.Find(e.Tree)
	maySurvive := e.Doubtful || err != nil || len(survivors) > 0
	if !e.Container && !maySurvive {
		return
	}
	h.mu.Lock()
	for _, device := range devices {
		if l := h.on(device).lease; l != nil {
			l.Accounted, h.unsaved = false, true
		}
	}
	h.mu.Unlock()
	h.save() // a later agent may verify the lease
}

// disownUnseen handles the GPU processes that an agent in a PID namespace has never found in its
// process table. If none of the lease's jobs can have left a process behind, it records these
// processes as running outside rc. It reports whether it reclassified any.
func (h *Health) disownUnseen(device string) (found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.on(device).lease
	if h.seesHostPIDs || l == nil || !l.Accounted {
		return false
	}
	seen := maps.Clone(l.Seen)
	for pid, whose := range seen {
		if whose == (owner{Leased: true}) {
			seen[pid], found = owner{}, true
		}
	}
	l.Seen = seen
	return found
}
