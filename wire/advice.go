package wire

// Advice is one other option with which a job would start much sooner. Exactly one of the first four fields
// is set; they are those of a SubmitRequest.
type Advice struct {
	MaxRuntimeSeconds int64 `json:"max_runtime_seconds,omitempty"`
	Count             int   `json:"count,omitempty"`
	Hosts             int   `json:"hosts,omitempty"`
	Preemptible       bool  `json:"preemptible,omitempty"`
	// WaitSeconds is the time until the latest start, if the queue does not change; 0: the job starts at once.
	WaitSeconds int64 `json:"wait_seconds"`
	// KeepsPlace: the advice is for POST /v1/jobs/{id}/change. Otherwise a queued job must be cancelled first,
	// and then submitted again.
	KeepsPlace bool `json:"keeps_place,omitempty"`
}
