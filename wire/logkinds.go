package wire

import (
	"slices"
	"strings"
)

// Values of the kind parameter of GET /v1/raft/log, in addition to the command kinds.
const (
	KindEnqueue     = "enqueue"      // the command job.enqueue
	KindSchedule    = "schedule"     // commands after which a job was assigned
	KindAllocate    = "allocate"     // same as KindSchedule
	KindAutoRecover = "auto-recover" // the recover command, and others after which a device recovered automatically
	KindEffect      = "effect"       // commands with an effect
	KindDecision    = "decision"     // commands that were rejected or repeated
)

// KindNeedsEffects reports whether kind filters commands by what they changed, which the Raft log
// does not record. See RaftLog.EffectsFrom.
func KindNeedsEffects(kind string) bool {
	return slices.Contains([]string{KindSchedule, KindAllocate, KindAutoRecover, KindEffect, KindDecision}, strings.ToLower(kind))
}
