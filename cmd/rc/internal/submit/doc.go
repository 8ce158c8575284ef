// Package submit is the only way to submit a job or a hold, for the rc commands, the MCP tools and
// the Slurm commands alike. It joins package job with the checks in packages that import job, so
// that no interface can leave one out.
//
// Start with tracker.go.
package submit
