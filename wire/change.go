package wire

// ChangeRequest is the body of POST /v1/jobs/{id}/change and POST /v1/arrays/{id}/change. An option that is
// omitted keeps its value. The response is the job or the array.
type ChangeRequest struct {
	Submitter string `json:"submitter,omitempty"`
	// MaxRuntimeSeconds is the time limit. With 0, the job gets that of its devices.
	MaxRuntimeSeconds *int64  `json:"max_runtime_seconds,omitempty"`
	Priority          *int    `json:"priority,omitempty"`
	Name              *string `json:"name,omitempty"` // "" removes it
	// NoResults lets the job start on any host without the results for which it waits, and stores no further ones.
	NoResults bool `json:"no_results,omitempty"`
	// StopWaiting lets the job start without the results that it cannot get now. Later ones follow it as before.
	StopWaiting bool `json:"stop_waiting,omitempty"`
	// AtOnce is how many members of an array may run at the same time; 0: no limit. Running members continue.
	AtOnce *int `json:"at_once,omitempty"`
}
