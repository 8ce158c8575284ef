package wire

import "time"

// Preemption describes a pending preemption, in which a job must give up its devices to another
// job. The preemption is cancelled if the other job starts elsewhere or ends before this job is
// signaled to save a checkpoint.
type Preemption struct {
	For string `json:"for,omitempty"` // the other job; omitted if it is no longer waiting for the devices
	// SignalAt is when the job is signaled to save a checkpoint. It is omitted once the job is
	// being stopped.
	SignalAt *time.Time `json:"signal_at,omitempty"`
}
