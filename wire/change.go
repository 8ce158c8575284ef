package wire

// ChangeRequest is the body of POST /v1/jobs/{id}/change and POST /v1/arrays/{id}/change. An option that is
// omitted keeps its value. The response is the job or the array.
type ChangeRequest struct {
	Submitter string `json:"submitter,omitempty"`
	// MaxRuntimeSeconds is the time limit. Zero gives the job the time limit of its devices.
	MaxRuntimeSeconds *int64  `json:"max_runtime_seconds,omitempty"`
	Priority          *int    `json:"priority,omitempty"`
	Name              *string `json:"name,omitempty"` // "" removes it
	// NoResults lets a job that is waiting for earlier result files start without them, on any
	// host. From then on, the job's own results are not stored either.
	NoResults bool `json:"no_results,omitempty"`
	// StopWaiting lets the job start without the earlier result files that are currently
	// unavailable. Unlike with NoResults, the files that the job writes later still carry over to
	// its next attempts.
	StopWaiting bool `json:"stop_waiting,omitempty"`
	// AtOnce is how many members of an array may run at the same time; 0: no limit. Running members continue.
	AtOnce *int `json:"at_once,omitempty"`
}
