// Package setupenv builds --setup environments with any package manager, and starts jobs in them.
//
// Such a job starts by running Main, which finds or builds the environment and then executes the
// job's program in its place. A build therefore shares the job's user, container, resource limits
// and logs, and stops when the job is stopped.
//
// Start with run in run.go. store.go defines the disk layout, which the agent also reads to delete
// unused environments. agent/DESIGN.md explains the rules.
package setupenv
