// Package workdir manages job working directories on a host. It builds them from bundles (submitted
// project files) and earlier results, detects which files a job wrote, and frees disk space. In
// this package, a copy is a file transfer job, such as the one behind rc cp.
//
//	DATA/cache              bundles, for each cluster and owner; only the agent can read them
//	DATA/keep.json          the directories that must stay, from the leader
//	DATA/ages.json          how old directories are; cache-ages.json has that for the cache
//	DATA/deleted.jsonl      when and why directories were deleted
//	DATA/files/j-N          the directory of a job that runs as the user of the agent
//	DATA-files/j-N          that of a job of another user, who has no access to DATA
//	.j-N                    beside a directory: the job for which it was made
//	old-j-N-RANDOM          a directory that a later job with that number could not use
//	room-j-N                the requests of a copy, see package room
//	tmp-RANDOM              a directory that is being made or removed, or a draft (draft.go)
//
// Incoming files must never use the disk reserve defined by package room. Under disk pressure,
// replaceable data is evicted before results (pressure.go). The package must never evict the only
// copy of results if that would not free enough space, or remove a directory that a job uses or the
// leader lists (keep.go).
//
// Start with Dirs.Prepare in bundle.go. copy.go creates directories for file transfer jobs, and
// space.go removes directories.
package workdir
