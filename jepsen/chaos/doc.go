// Chaos runs a cluster of real processes, uses it with many clients, injects faults, and checks what the clients have
// observed:
//
//	go run ./jepsen/chaos --time 5m --seed 7 --nemesis kill-leader,cut-link
//
// Before the random faults, it kills, freezes and cuts off a leader. It reports how long clients waited each time.
// After them, it floods a leader, starves one of CPU time and kills one during a replay, unless it has already.
//
// With --keep, it keeps the history, which --check can check again after a change of the checkers.
//
// It exits with 1 if a law of DESIGN.md was broken, and with 2 if the run shows nothing. That is the case if it
// has exercised too little even after --overtime.
//
// Its second command measures how long clients and hosts notice the loss of a leader:
//
//	go run ./jepsen/chaos failover
package main
