// Package elections measures how soon rc and etcd accept a write after losing their leader, when
// their disks are slow.
//
// Every sample uses a new cluster, so no sample inherits another's log or rate limits. The
// benchmark fails if a cluster ends up without a leader, or if rc's running job loses its lease.
// A missed time goal is reported, but does not fail the benchmark.
//
// Start with Run. The faults are in trial.go.
package elections
