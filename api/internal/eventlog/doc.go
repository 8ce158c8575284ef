// Package eventlog buffers recent cluster events in memory for event streams, blocking reads and
// job histories. An event has the same ID on every controller.
//
// It never skips an event silently: a reader whose position was dropped gets an incomplete excerpt.
//
// Log is public as api.EventLog, so what only api needs is a function and not a method. Start with
// Log.Applied and Read in log.go. text.go describes events for people.
package eventlog
