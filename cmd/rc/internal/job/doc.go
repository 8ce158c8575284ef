// Package job implements the job operations that the rc commands and the MCP tools share:
// submitting jobs and holds, waiting for them, following their logs, copying their files and
// stopping them.
//
// It must never print, because each caller formats messages differently. Operations report progress
// as Event values. An operation that gives up returns an *Aborted, which describes the state in
// which it left the job.
//
// Start with tracker.go and submit.go.
package job
