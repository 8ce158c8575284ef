package diagnosis

import (
	"fmt"

	"rcd/cmd/rc/internal/job"
	"rcd/model"
	"rcd/wire"
)

// A program whose PyTorch is too new for the driver often continues on the CPU, and succeeds.

// UnusedGPUHint returns a hint for a finished job that never used its NVIDIA GPU or allocated
// memory on it. For other jobs, it returns "".
func UnusedGPUHint(j *wire.Job) string {
	if j.Kind != model.KindJob.String() || j.StartedAt == nil || j.FinishedAt == nil || j.SetupFailed {
		return ""
	}
	if j.Setup != "" && j.State != model.JobSucceeded.String() {
		return "" // the job may have spent its time building the environment
	}
	idle := j.Used != nil && j.Used.MeanGPUPercent != nil && *j.Used.MeanGPUPercent == 0
	if !idle || j.Used.PeakGPUBytes > 0 || job.CUDAOf(j) == "" || j.FinishedAt.Sub(*j.StartedAt) < wire.UnopenedAfter {
		return ""
	}
	return fmt.Sprintf("job %s did not use its GPU: %s", j.ID, wire.UnusedGPUAdvice(job.CUDAOf(j)))
}
