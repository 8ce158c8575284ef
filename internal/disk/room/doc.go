// Package room reserves the disk space that a host needs to start and finish jobs. Job logs and
// file transfers must never use this reserve. A transfer runs as the job's user, so it asks the
// agent to delete old files when it needs space.
//
// Start with Stat in room.go. statfs.go interprets what file systems report, and request.go
// implements the requests to the agent.
package room
