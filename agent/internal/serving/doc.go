// Package serving is the host's view of the program of a service: whether it is ready, which requests are
// open, and how long it has been idle. Package session carries the bytes, and package agent kills the job.
//
// It must never connect to a socket of a process outside of the job, or admit a request before the
// program is ready or after Close.
//
// Start with Program in program.go, then ready.go, health.go and requests.go.
package serving
