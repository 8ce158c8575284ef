// Package turns limits the CPU time and the memory that users' reads take from a controller.
//
// A request computes its response in a slot. When a slot is free, it goes to the waiting user who
// has recently spent the least time in slots, so an occasional read overtakes any number of floods.
// A user's own routes and machines take turns by the same rule. A long computation calls Yield between
// its steps, so that other requests wait for a time slice and not for the whole response.
//
// A request must not wait for anything while it has a slot. It releases the slot first, and states
// how much memory it keeps, such as an encoded response. Users who keep too much memory wait.
//
// The package only delays and rejects requests. It never interrupts one.
package turns
