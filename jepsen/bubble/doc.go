// Package bubble tests controllers with real Raft and real files in one process, inside a
// testing/synctest bubble, so that an hour of virtual time takes seconds. The clock is virtual, but
// a seed does not replay a run, because Raft uses its own random numbers.
//
// The package exports a network of in-memory connections that can be cut, refused and restored.
// Every connection is a net.Pipe, because a goroutine that blocks on a real socket stops the
// virtual clock.
//
// Run one bubble at a time: never use t.Parallel. Every goroutine must have ended when a bubble
// returns: close everything, then sleep for some virtual minutes.
//
// Start with Network; the scenarios are in the tests.
package bubble
