package wire

import (
	"time"

	"rcd/model"
)

// UnopenedAfter is how long a job's command must have run before rc reports that it has not used its
// GPU. It is longer than programs need to import their framework.
const UnopenedAfter = 30 * time.Second

// UnopenedJob is a host's report of a running job that has not opened any of its GPUs.
type UnopenedJob struct {
	model.JobRef
	// Hidden is set if a process of the job has a CUDA_VISIBLE_DEVICES that may hide the GPUs.
	Hidden bool `cbor:"3,keyasint,omitempty"`
}

// UnopenedGPU is a warning that a running job has not opened any of its GPUs. It is never stored in the
// Raft log.
type UnopenedGPU struct {
	JobID string `json:"job_id"`
	// Message includes the likely cause. Only the job's owner gets a cause from the job's environment.
	Message string `json:"message"`
}

// UnusedGPUAdvice lists the usual reasons why a program runs on the CPU. cuda is the version that the
// driver supports, or "". A program can also hide its GPU from within, which its host cannot see.
func UnusedGPUAdvice(cuda string) string {
	build := "CUDA"
	if cuda != "" {
		build += " " + cuda + " or older"
	}
	return "check that its framework is built for " + build + " and that it does not change CUDA_VISIBLE_DEVICES; if it needs no GPU, use --gpus 0"
}
