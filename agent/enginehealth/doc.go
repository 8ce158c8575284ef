// Package enginehealth decides whether a host can run containers.
//
// A Monitor reports the container engine as unhealthy if it stops responding, or fails to start
// both a job and a trial container. The Monitor repeats the failed check and withdraws the report
// once the check passes. It must never exclude a host because of one broken image or a canceled
// check.
//
// Start with Monitor in monitor.go.
package enginehealth
