// Package streams connects clients to the stdin, stdout and stderr of a host's jobs.
//
// A Server presents the logs of a job's attempts as one stream, and connects attached clients to
// the job's shim. When all clients have left, it can close the job's stdin or kill the job. It must
// never count clients as absent while they could not connect, or report partial logs as complete.
//
// Start with server.go, then stream.go (logs) and attach.go (input).
package streams
