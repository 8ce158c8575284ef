// Package system starts rc, Slurm and etcd for benchmarks and wraps them in common interfaces, so
// that one benchmark can drive different systems.
//
// Start with Scheduler and Store.
package system
