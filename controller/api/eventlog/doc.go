// Package eventlog buffers recent cluster events in memory for event streams, blocking reads and
// job histories. An event has the same ID on every controller.
//
// It never skips an event silently. If a reader asks for events that have already been dropped from
// the buffer, Read says so by setting Excerpt.Complete to false.
//
// Log is exported as api.EventLog, so internal operations are functions rather than methods, to
// keep them out of the public API. Start with Log.Applied and Read in log.go. text.go turns events
// into readable sentences.
package eventlog
