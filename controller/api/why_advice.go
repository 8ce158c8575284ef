package api

import (
	"sync"
	"time"

	"rcd/fsm"
	"rcd/wire"
)

const (
	// Computing advice on how a queued job could start sooner may use 1/adviceShare of one CPU
	// core, with bursts of up to adviceBurst.
	adviceShare = 10
	adviceBurst = 2 * time.Second
)

// adviceParams are the parameters of GET /v1/explain that ask how a queued job could start sooner.
var adviceParams = []parameter{
	{"advice", "also list up to two other options with which the job would start much sooner; a busy controller omits them", false},
	{"min_runtime_seconds", "with advice: the shortest time limit that the job can have", uint64(0)},
	{"never_preemptible", "with advice: the job cannot be preemptible", false},
}

// adviceBudget limits the CPU time spent on finding options with which a queued job would start
// sooner. On a large cluster, that takes many start time forecasts for each job, and a script can
// start thousands of waiting clients.
type adviceBudget struct {
	mu    sync.Mutex // guards until, and is held while advice is computed
	until time.Time  // when the budget will be full again if no more advice is computed
}

// spend calls compute and charges its running time to the budget. If the budget is already used up,
// it returns nil without calling compute.
func (b *adviceBudget) spend(compute func() []fsm.Advice) []fsm.Advice {
	b.mu.Lock()
	defer b.mu.Unlock()
	start := time.Now()
	if b.until.Before(start) {
		b.until = start
	}
	if b.until.Sub(start) >= adviceShare*adviceBurst {
		return nil
	}
	advice := compute()
	b.until = b.until.Add(adviceShare * time.Since(start))
	return advice
}

// adviceRequest holds the values of adviceParams in a request.
type adviceRequest struct {
	wanted bool
	limits fsm.AdviceLimits
}

func adviceOf(q *query) adviceRequest {
	return adviceRequest{q.bool("advice", false), fsm.AdviceLimits{
		MinRuntimeS: q.int("min_runtime_seconds", 0, longestRuntime, 0), NeverPreemptible: q.bool("never_preemptible", false),
	}}
}

// addAdvice adds suggestions for starting sooner, such as a shorter time limit, to e, the
// explanation of why a job is queued. It calls compute to find them, but only if the client asked
// for advice and the CPU budget allows it.
func (v *view) addAdvice(e *wire.Explain, r adviceRequest, compute func() []fsm.Advice) {
	if !r.wanted || len(e.Reasons) == 0 {
		return
	}
	for _, a := range v.forecasts.advice.spend(compute) {
		e.Advice = append(e.Advice, wire.Advice{
			MaxRuntimeSeconds: a.MaxRuntimeS, Count: int(a.Count), Hosts: int(a.Hosts), VRAMBytes: a.VRAMBytes, Preemptible: a.Preemptible,
			WaitSeconds: (a.WaitMS + 999) / 1000, KeepsPlace: a.InPlace, Again: a.Again,
		})
	}
}
