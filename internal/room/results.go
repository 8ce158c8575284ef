package room

// ResultsEnv is the variable of a copy that names a pipe. When the copy opens it, the agent writes the list of the
// results of its job.
const ResultsEnv = "RC_RESULTS_PIPE"
