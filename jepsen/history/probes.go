package history

import (
	"cmp"
	"slices"
	"time"
)

// Probe is a request of a client that only measures how long it waits. It includes all retries.
type Probe struct {
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return"`
	// Failed: it ended without success, such as at the end of an aborted run.
	Failed bool `json:"failed,omitempty"`
}

// Wait returns how long the client waited.
func (p Probe) Wait() time.Duration { return p.Return - p.Call }

// Probes are the requests of one client, in order.
type Probes []Probe

// Slowest returns the longest request that was open at some time during a fault, if there is one.
func (all Probes) Slowest(f Fault) (slowest Probe, ok bool) {
	for _, p := range all {
		during := p.Call < f.End && p.Return > f.Start
		if during && p.Wait() >= slowest.Wait() {
			slowest, ok = p, true
		}
	}
	return slowest, ok
}

// MedianBefore returns the request with the median wait of those that succeeded before a time, if any did.
func (all Probes) MedianBefore(at time.Duration) (median Probe, ok bool) {
	early := slices.DeleteFunc(slices.Clone(all), func(p Probe) bool { return p.Failed || p.Return > at })
	if len(early) == 0 {
		return Probe{}, false
	}
	slices.SortFunc(early, func(a, b Probe) int { return cmp.Compare(a.Wait(), b.Wait()) })
	return early[len(early)/2], true
}

// SucceededSince reports whether a request that began after a time has succeeded.
func (all Probes) SucceededSince(at time.Duration) bool {
	return slices.ContainsFunc(all, func(p Probe) bool { return p.Call > at && !p.Failed })
}
