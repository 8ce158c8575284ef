// Package workdir manages job working directories on a host. It builds them from bundles (submitted
// project files) and earlier results, detects which files a job wrote, and frees disk space. In
// this package, a copy is a file transfer job, such as the one behind rc cp.
//
//	DATA/cache              bundles, for each cluster and owner; only the agent can read them
//	DATA/keep.json          the keep list: directories that the leader still needs
//	DATA/ages.json          directory ages; cache-ages.json stores bundle ages
//	DATA/deleted.jsonl      when and why directories were deleted
//	DATA/files/j-N          the directory of a job that runs as the agent's user
//	DATA-files/j-N          a job directory for another user, who cannot access DATA
//	.j-N                    a directory's origin: metadata about its job
//	old-j-N-RANDOM          a directory that a later job with that number could not use
//	room-j-N                a copy job's requests for disk space; see package room
//	tmp-RANDOM              a directory that is being made or removed, or a draft (draft.go, recycle.go)
//
// Incoming files must never use the disk reserve defined by package room. Under disk pressure, only
// replaceable data is evicted (pressure.go). The package must never delete unfetched results
// (unfetched.go) unless a user or the operator has asked for it, or remove a directory that a job
// uses or the leader lists (keep.go).
//
// Start with Dirs.Prepare in bundle.go. copy.go creates directories for file transfer jobs, and
// expiry.go removes old files.
package workdir
