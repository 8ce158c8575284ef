// Package faults is a table of what can go wrong with a cluster of real processes, and how it ends. The chaos runner and the
// measurements of failovers use it.
//
// Start with All.
package faults
