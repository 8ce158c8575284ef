// Package workdir keeps the directories in which jobs with files start, and the cache of bundles from
// which they are made.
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
//	tmp-RANDOM              a directory that is being made or removed
//
// Files never use the reserve of package room. A disk that lacks room loses what costs no work before it loses
// results (pressure.go). Results are never removed in vain, nor is a directory that a job uses or the leader lists (keep.go).
//
// Start with Dirs.Prepare in bundle.go. copy.go has the directories that copies fill, and space.go removes.
package workdir
