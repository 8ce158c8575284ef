// Package tunnel contains the programs that a client starts in its hold or job, so that its own tools work
// there: rcd forward connects it with ports, and rcd sshd is an SSH server. They run as the user of the
// job, and end with the hold.
//
// It must never connect a client with a port of another job.
//
// Start with Forward and SSHD. Session starts each session of sshd.
package tunnel
