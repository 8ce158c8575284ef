// Package sim tests the lease table and the decisions of leaders against simulated faults, in one
// goroutine on a virtual clock. A seed replays a run exactly.
//
// Real code: the state machine (three replicas) with its scheduler, what a leader decides (package
// session, the views and the Comparison of package fsm), and what a host does with an order
// (package agent/orders), its fence (package agent/state) and time limits (agent/shim.Limit).
// Simulated: the log (with leaders that lose entries in flight, or do not notice that they were
// deposed), the network, the hosts with their agents and processes, the clients, and an operator
// whose statements are always true. A checker knows the true state and tests the laws after every
// entry and at every process start. A run first injects random faults, then stops them and waits
// until all work has ended.
//
// A test shows that each check can fail: a Quirk breaks a simulated part, or makes the state
// machine apply something other than the entry.
//
// The package must not read a clock, start a goroutine or depend on the order of a map, because the
// same seed must give the same run. The checker must not rely on the state that the code under test
// reports.
//
// Start with Run in sim.go, then checker.go and step.go for the laws, with arrays.go, after.go,
// turns.go, returns.go, keep.go and the files that end in _check.go; node.go and leader.go replace
// raftnode and controller, session.go the connections, and host.go, stops.go, directories.go,
// served.go and parts.go the agent.
package sim
