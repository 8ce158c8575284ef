package wire

import (
	"slices"
	"strings"
)

// The values of the parameter kind of GET /v1/raft/log that are not the kind of a command.
const (
	KindEnqueue     = "enqueue"      // the command job.enqueue
	KindSchedule    = "schedule"     // commands after which a job was assigned
	KindAllocate    = "allocate"     // the same
	KindAutoRecover = "auto-recover" // the command recover, and others after which a device returned by itself
	KindEffect      = "effect"       // commands with an effect
	KindDecision    = "decision"     // commands that were rejected or repeated
)

// KindNeedsEffects reports whether a kind selects by what commands have changed. The log does not
// contain that; see RaftLog.EffectsFrom.
func KindNeedsEffects(kind string) bool {
	return slices.Contains([]string{KindSchedule, KindAllocate, KindAutoRecover, KindEffect, KindDecision}, strings.ToLower(kind))
}
