package room

// ResultsEnv is the variable of a copy that names a pipe. When the copy opens it, the agent writes the list of the
// results of its job.
const ResultsEnv = "RC_RESULTS_PIPE"

// These environment variables of a copy name the pipes that carry rc push to the agent and back.
// The copy opens the request pipe first.
const (
	PushRequestsEnv  = "RC_PUSH_REQUESTS"
	PushResponsesEnv = "RC_PUSH_RESPONSES"
)
