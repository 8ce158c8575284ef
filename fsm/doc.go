// Package fsm is the replicated state machine: the lease table with its jobs, leases, devices,
// agents, requests and settings. Only the commands of the log change it. Controllers that have
// applied the same entries have the same rows and the same digest.
//
// While it applies an entry, it must never read a clock or the environment, use randomness or
// floats, do I/O, start a goroutine or iterate over a map. The time comes with each entry, the
// order from the rows. A rejected command changes nothing. An entry that breaks an invariant is
// undone as a whole.
//
// Rows are immutable values in copy-on-write trees. The state after each entry is published as a
// View, which readers can keep. To undo an entry, the machine restores the last View.
//
// Start with Machine in machine.go, then apply.go; check.go lists the laws.
// DESIGN.md lists the topics of the files.
package fsm
