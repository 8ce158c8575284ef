package api

import (
	"slices"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/wire"
)

// unopenedGPU returns the warning for a running job whose host reports that it has not opened its
// GPUs, or nil.
func (v *view) unopenedGPU(who auth.Identity, j *model.Job) *wire.UnopenedGPU {
	reports := v.info.Unopened[j.Host]
	i := slices.IndexFunc(reports, func(r wire.UnopenedJob) bool { return r.Job == j.Number && r.Lease == j.Lease })
	if i < 0 || j.State != model.JobRunning || v.onUnreachableHost(j) {
		return nil
	}
	advice := wire.UnusedGPUAdvice("")
	if reports[i].Hidden && j.OwnedBy(who.Scope, "") {
		advice = "the job has changed CUDA_VISIBLE_DEVICES, which probably hides the GPU; keep the value that rc sets"
	} else if cards := v.cardsOf(j); len(cards) > 0 {
		advice = wire.UnusedGPUAdvice(cards[0].CUDA)
	}
	return &wire.UnopenedGPU{JobID: j.ID(), Message: "job " + j.ID() + " has not opened its GPU yet: " + advice}
}

// firstUnopenedGPU returns unopenedGPU for the first of count consecutive jobs that has a warning,
// such as the members of an array or the ranks of a job. It returns nil if none has one.
func (v *view) firstUnopenedGPU(who auth.Identity, first, count uint64) (warning *wire.UnopenedGPU) {
	end := first + count
	for _, reports := range v.info.Unopened {
		for _, r := range reports {
			if r.Job < first || r.Job >= end || v.Job(r.Job) == nil {
				continue
			}
			if found := v.unopenedGPU(who, v.Job(r.Job)); found != nil {
				warning, end = found, r.Job
			}
		}
	}
	return warning
}
