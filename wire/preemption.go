package wire

import "time"

// Preemption describes a preemptible job that must leave its devices to another job. It is withdrawn if that
// job starts elsewhere or ends before the signal.
type Preemption struct {
	For string `json:"for,omitempty"` // the other job; omitted if that no longer waits for the devices
	// SignalAt is when the job gets its grace signal. It is omitted once the job is being stopped.
	SignalAt *time.Time `json:"signal_at,omitempty"`
}
