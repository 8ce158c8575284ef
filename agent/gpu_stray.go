package agent

import (
	"fmt"
	"strings"

	"rcd/agent/gpu"
	"rcd/model"
)

// killStray kills a job that computes on a GPU that is not its own, unless the operator has turned
// off the device filter to allow that.
func (a *agent) killStray(s gpu.Stray) {
	if a.gpus.NoFilter {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	j := a.jobs[key{s.Job.Job, s.Job.Lease}]
	if j == nil || j.outcome != nil || j.killing.Reason != "" {
		return
	}
	a.log.Warn("killing a job that uses a GPU other than its own", "job", j.job, "lease", j.lease, "device", s.GPU, "bytes", s.Bytes)
	assigned, advice := strings.Join(j.devices, ", "), "do not change CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES in the job"
	if j.inSlot() {
		assigned, advice = "no GPU", "omit --gpus 0 to get one"
	}
	reason := fmt.Sprintf("it used %d MiB on %s, but was assigned %s; %s", s.Bytes>>20, s.GPU, assigned, advice)
	a.kill(j, model.Kill{Reason: reason, Cause: model.KillOnOtherGPU})
}
