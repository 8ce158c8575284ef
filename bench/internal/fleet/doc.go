// Package fleet simulates many GPU hosts in one process. They speak the agent protocol but never
// start job processes.
//
// It must import only what the previous release provides, because scripts/build-bench also compiles
// it with that version's agent protocol.
//
// Start with Fleet. Remote controls a fleet in another process.
package fleet
