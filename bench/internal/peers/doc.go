// Package peers measures rc beside Slurm and etcd, on one machine and in the same minutes.
//
// Both sides of a row run the same code of this package. A figure is recorded only if the system did the work: all
// jobs have succeeded, all bytes have arrived, all jobs are listed. docs/performance.md says what is not equal.
//
// Start with Run. The rows are in jobs.go and writes.go.
package peers
