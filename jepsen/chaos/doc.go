// Chaos runs a cluster of real processes under load from many clients, injects faults, and checks
// what the clients observed:
//
//	go run ./jepsen/chaos --time 5m --seed 7 --nemesis kill-leader,cut-link
//
// Before the random faults, it kills, freezes and cuts off a leader, and reports how long clients
// waited each time. After the random faults, it injects each overload that has not yet taken
// effect: it floods a leader, starves a leader of CPU time, and kills a leader while a follower
// replays its log.
//
// --keep saves the history, so that --check can check it again after the checkers have changed.
//
// The exit code is 1 if a law (an invariant in DESIGN.md) was violated. It is 2 if the run is
// inconclusive, because it exercised too little even after --overtime.
//
// The failover subcommand measures how long the loss of a leader affects clients and hosts:
//
//	go run ./jepsen/chaos failover
package main
