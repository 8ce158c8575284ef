// Package peers benchmarks rc against Slurm and etcd, on the same machine and in the same run.
//
// Each comparison drives both systems with the same code. A measurement is never recorded unless
// the system completed the work: every job succeeded, every byte arrived, every job was listed.
// docs/performance.md describes how the setups differ, and bench/README.md describes the method.
//
// Start with Run. The benchmarks are in jobs.go and writes.go.
package peers
