package api

import (
	"fmt"
	"slices"
	"time"

	"rcd/internal/textfmt"
	"rcd/wire"
)

// electionWriteBudget is how long a Raft log write may take for an election to finish within its
// first timeout. At multiplier 1, that timeout is 400 ms, and an election waits for six writes.
const electionWriteBudget = 400 * time.Millisecond / 6

// stalledElections explains why controllers that are running have no leader: their elections fail,
// or are waiting for slow disks. It returns "" if neither is known to be the case. The text names
// only controllers, so unauthenticated callers may see it.
func stalledElections(peers []wire.RaftPeer) string {
	failed := 0
	var slowDisks []string
	var multipliers []float64
	for _, p := range peers {
		if !p.Voter || p.RaftMultiplier == 0 { // unreachable, or version 0.8.0 or older
			continue
		}
		failed = max(failed, p.FailedElections)
		multipliers = append(multipliers, p.RaftMultiplier)
		if float64(p.LogWriteMS) > p.RaftMultiplier*float64(electionWriteBudget.Milliseconds()) {
			slowDisks = append(slowDisks, fmt.Sprintf("%s (%d ms)", p.ID, p.LogWriteMS))
		}
	}
	if wire.QuorumOf(peers, "").Voters == 1 || (failed == 0 && slowDisks == nil) {
		return ""
	}
	text := "the controllers have not elected a leader yet: a quorum is running"
	if failed > 0 {
		text = fmt.Sprintf("elections are failing: a quorum is running, but %s produced no lasting leader", textfmt.Count(failed, "election"))
	}
	if slowDisks != nil {
		return fmt.Sprintf("%s. Disk writes are slow on %s. The controllers keep trying with longer timeouts; if this continues, move their data to faster disks",
			text, series(slowDisks, "and"))
	}
	current := slices.Min(multipliers)
	advised, ok := advisedMultiplier(current)
	if !ok {
		return fmt.Sprintf("%s. Since raft_multiplier is already %g, check the CPU load and network of the controllers", text, current)
	}
	return fmt.Sprintf(`%s. The round trip between controllers may be too long: set "raft_multiplier: %g" in each controller.yaml, and restart the controllers`,
		text, advised)
}

// isElecting reports whether p is the responding controller and has recently taken part in a failed
// election. That proves that a quorum is running, even if requests to distant members time out.
func isElecting(p wire.RaftPeer) bool { return p.Self && p.FailedElections > 0 }

// advisedMultiplier returns the next of advisedMultipliers after current, if there is one.
func advisedMultiplier(current float64) (float64, bool) {
	at := slices.IndexFunc(advisedMultipliers, func(m float64) bool { return m > current })
	if at < 0 {
		return 0, false
	}
	return advisedMultipliers[at], true
}
