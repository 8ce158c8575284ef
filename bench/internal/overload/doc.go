// Package overload benchmarks the availability of the control plane under request floods, long
// replays and mass reconnects, optionally beside another build.
//
// The controllers and rc are real binaries, and the hosts are simulated in a separate process.
// Missed goals are printed. A row fails only if it cannot finish, or if a lease was lost or a job
// started twice.
//
// Start with Run.
package overload
