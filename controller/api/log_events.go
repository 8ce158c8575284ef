package api

import (
	"rcd/controller/api/eventlog"
)

// NewEventLog returns an empty event log, for a controller that has not applied any Raft log entry.
func NewEventLog() *eventlog.Log { return eventlog.New(eventDevice) }

// EventID returns the ID that clients see for an event. index is the Raft log entry that caused the
// event, and position is the event's place among that entry's events. generation is a counter that
// increases when the cluster is restored from a backup or recovered.
func EventID(generation, index uint64, position int) string {
	return eventlog.ID{Index: index, Position: position}.Text(generation)
}
