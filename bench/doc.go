// The bench command measures rc with the real programs. Without a subcommand, it prints each figure
// beside its floor: what the same machine needs for the same work without rc, in the same run.
//
//	go run ./bench
//
// The subcommands make other comparisons:
//
//	go run ./bench peers      # rc with Slurm and etcd
//	go run ./bench growth     # clusters of several sizes
//	go run ./bench overload   # overloaded clusters with idle ones
//	go run ./bench elections  # elections on slow disks with etcd's
//	go run ./bench links      # --sync with rc cp
//	go run ./bench mirror     # --mirror with --sync . --fetch
//	go run ./bench distant    # downloads to a distant laptop with rsync
//
// The tests of this package print further figures, and jepsen/chaos measures failovers with many
// hosts. No figure has a bound, because they depend on the machine. bench/README.md lists every
// benchmark with its command and method, and docs/performance.md reports the main results.
//
// Start with main.go, and for the subcommands with commands.go.
package main
