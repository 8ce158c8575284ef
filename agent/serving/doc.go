// Package serving tracks a service's program on its host: whether it is ready, which requests are
// open, and how long it has been idle. Package session forwards the traffic, and package agent
// stops the job.
//
// It must never connect to a socket owned by a process outside the job, or admit a request before
// the program is ready or after Close.
//
// Start with Program in program.go, then ready.go, health.go and requests.go.
package serving
