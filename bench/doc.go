// The bench command measures the cost of the cluster with the real programs, and prints each figure beside its floor:
// what the same machine needs for the same work without this project, measured in the same minutes.
//
//	go run ./bench
//
// Seven commands compare rc with Slurm and etcd, clusters of several sizes with each other, overloaded clusters
// with idle ones, elections on slow disks with etcd's, --sync with rc cp, --mirror with --sync . --fetch,
// and downloads to a distant laptop with rsync:
//
//	go run ./bench peers
//	go run ./bench growth
//	go run ./bench overload
//	go run ./bench elections
//	go run ./bench links
//	go run ./bench mirror
//	go run ./bench distant
//
// No figure has a bound, because they depend on the machine. docs/performance.md explains
// them. Start with main.go, and for the seven commands with commands.go.
// The times of failovers with many hosts are measured by jepsen/chaos.
//
// The tests of this package print further figures:
//
//	go test -exec "$PWD/scripts/frameworks" ./bench -run TheLoop -bench.loop 5 -v
//	go test ./bench -run BusyHost -bench.host 60s -v
//	go test ./bench -run StartOfRc -bench.rc 50 -v
//	go test ./bench -run Results -bench.results 3 -v -timeout 0
//	go test ./bench -run RequestsForAService -bench.service 5 -v
//	go test ./bench -run WaitsInTheQueue -bench.queue 4 -v
//
// The last one runs only the lease table, in virtual time, and compares the waits of jobs with EASY backfilling. It
// prints the same on every machine.
package main
