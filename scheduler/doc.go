// Package scheduler decides which queued job gets which free device. It has no side effects: fsm
// reports changes, runs passes after each entry and applies the placements. Its state can be rebuilt
// from the rows at any time, and its decisions depend only on the rows.
//
// It must never read a clock, use randomness or floats, start a goroutine or iterate over a map.
//
// DESIGN.md leads a small queue through a pass, and explains the terms and the switches for old rules.
//
// The rule is in docs/reference/queue.md. The result of a pass equals that of the following steps, which
// oracle_test.go contains as simple code: the first job in the queue that can start gets the best
// free devices; repeat until no job can. The best device has the fewest labels, then the fewest
// free devices beside it on its host, then the smallest ID. Suspect devices are last. A job waits for
// other devices instead of one that is paused for its submitter, unless it names the device or the pool
// has too few that are not suspect (pause.go).
// restrict.go keeps jobs from hosts that cannot start them.
// hardware.go has the rules for MIG slices, NVLink and GPUs that are used outside rc, and racks.go
// those for the hosts of a job on several. With fair turns, turns.go sorts the jobs of different users.
//
// Preemptible jobs come after all others, count for no quota and take turns only among themselves. For the other
// jobs and the reservation, their devices count as free. If the first job that can start needs such a device, it
// claims its set instead of starting; preempt.go chooses the set, and preempt_test.go has that part of the steps.
// From feature level 4, it chooses among these and free devices alike (preempt_packing.go).
//
// Jobs are grouped, and a pass considers only the first jobs of groups that the entry may have
// affected, so its cost does not depend on the length of the queue.
//
// Start with Scheduler, then pass.go and choose.go. reserve.go keeps devices for the first job that
// needs several, and promise.go and vacancy.go make that binding. labels.go finds the devices of a selector, and serve.go determines what all
// registered devices allow, free or not.
package scheduler
