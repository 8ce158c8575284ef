// Package dev runs a small cluster on one machine, for `rcd dev` and the end-to-end tests:
// controllers and agents with simulated devices, each in its own process.
//
// It must never restart a process that has died, because tests kill processes to observe the
// others. It ends only processes that it has started, that have a pid file in a data directory of
// this cluster, or that have exactly the command line of a process that it has started.
//
// Start with Run.
package dev
