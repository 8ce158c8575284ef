// Package bundling replicates bundles (uploaded project files and job results) among the
// controllers. A bundle consists of objects, which are pieces of data named by their checksums, and
// a manifest that lists them. Each controller stores its copies with package store.
//
// The leader receives an upload, or redirects it to another voter if it lacks disk space. A large
// upload is forwarded to a quorum while it is in progress, and voters fetch any missing objects at
// the end. Before the leader proposes a job, a quorum confirms that the bundle is on disk and
// protects it from eviction for leaseTime. After that, the job's entry in the replicated cluster
// state (the lease table) protects the bundle. A controller must therefore never evict based on its
// own, possibly stale, copy of that state: it needs a read that the leader has confirmed. The Raft
// log never records which controller stores a bundle.
//
// Results that neither a host nor their owner has (last copies) are protected in the same way, and
// are never evicted. Other results of finished jobs are fetched only into free space, so a repair
// never undoes an eviction.
//
// Start with upload.go and forward.go for the leader's side. local.go is each controller's side,
// and peer.go is the protocol between them. fetch.go downloads objects from other controllers,
// repair.go decides when to do so, and census.go counts replicas. last_copy.go manages the results
// of finished jobs. evict.go proposes results.evict for saved files that a running job can spare.
// cache.go and cache_wait.go let a submission reuse results that a host uploads.
package bundling
