package wire

import (
	"slices"
	"strings"
)

// Values of the kind filter of GET /v1/raft/log. The filter also accepts the name of a command,
// such as job.enqueue.
const (
	KindEnqueue     = "enqueue"      // the command job.enqueue
	KindSchedule    = "schedule"     // commands that caused a job to be assigned to devices
	KindAllocate    = "allocate"     // same as KindSchedule
	KindAutoRecover = "auto-recover" // the recover command, and others after which a device recovered automatically
	KindEffect      = "effect"       // commands with a recorded effect on the cluster state
	KindDecision    = "decision"     // commands that were rejected, or that repeated an earlier request
)

// KindNeedsEffects reports whether kind filters commands by what they changed, which the Raft log
// does not record. See RaftLog.EffectsFrom.
func KindNeedsEffects(kind string) bool {
	return slices.Contains([]string{KindSchedule, KindAllocate, KindAutoRecover, KindEffect, KindDecision}, strings.ToLower(kind))
}
