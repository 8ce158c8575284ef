package wire

// MaxKillPage limits the jobs in a KillPage.
const MaxKillPage = 500

// KillPage is the body of POST /v1/jobs:kill.
type KillPage struct {
	KillRequest
	Jobs []string `json:"jobs"` // complete IDs; the jobs are killed in any order
}

// KillPageResult is the response to a KillPage.
type KillPageResult struct {
	// Refused has the jobs that were not killed, by ID.
	Refused map[string]RefusedKill `json:"refused"`
}

// RefusedKill is the response that a request to kill one job alone would get.
type RefusedKill struct {
	Status int   `json:"status"`
	Error  Error `json:"error"`
}
