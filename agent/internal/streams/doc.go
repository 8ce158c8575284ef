// Package streams serves the output and the input of the jobs of a host.
//
// A Server reads the spools of a job's attempts as one stream, and connects attached clients with the
// job's shim. It counts these clients, to close the stdin of a job or kill it when they are gone. It
// must never count time in which no client could connect, or report partial output as complete.
//
// Start with server.go, then stream.go (output) and attach.go (input).
package streams
