// Package faults defines the faults that can be injected into a cluster of real processes, and how
// to undo each one. The chaos runner and the failover benchmarks share these definitions.
//
// Start with All.
package faults
