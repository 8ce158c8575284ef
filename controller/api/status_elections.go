package api

import (
	"fmt"
	"slices"
	"time"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// electionWriteBudget is how long a Raft log write may take for an election to finish within its
// first timeout. With --raft-multiplier set to 1, that timeout is 400 ms. An election waits for six
// writes.
const electionWriteBudget = 400 * time.Millisecond / 6

// stalledElections explains why controllers that are running have no leader: their elections fail,
// or are waiting for slow disks. The message is title + rest, and is empty if neither is known to be
// the case. It names only controllers, so unauthenticated callers may see it.
func stalledElections(peers []wire.RaftPeer) (title, rest string) {
	failed := 0
	var slowDisks []string
	var multipliers []float64
	for _, p := range peers {
		if !p.Voter || p.RaftMultiplier == 0 { // unreachable
			continue
		}
		failed = max(failed, p.FailedElections)
		multipliers = append(multipliers, p.RaftMultiplier)
		if float64(p.LogWriteMS) > p.RaftMultiplier*float64(electionWriteBudget.Milliseconds()) {
			slowDisks = append(slowDisks, fmt.Sprintf("%s (%d ms)", p.ID, p.LogWriteMS))
		}
	}
	hasLeader := slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Leader })
	switch {
	case wire.QuorumOf(peers, "").Voters == 1, slices.ContainsFunc(peers, wire.RaftPeer.IsStarved):
		return "", "" // a shortage of CPU time has its own message, and makes disks look slow
	case failed > 0:
		title, rest = "elections are failing", fmt.Sprintf(": a quorum is running, but %s produced no stable leader", textfmt.Count(failed, "election"))
	case slowDisks != nil && !hasLeader:
		title = "the controllers are running, but have not elected a leader yet"
	default:
		return "", ""
	}
	next := "move the data directories to faster disks"
	if slowDisks != nil {
		rest += ", probably because disk writes are slow on " + series(slowDisks, "and")
	} else {
		rest += ", possibly because the round trip between controllers is too long"
		next = "check their network"
	}
	if advised, ok := advisedMultiplier(slices.Min(multipliers)); ok {
		next += fmt.Sprintf(`, or set "raft_multiplier: %g" in each controller.yaml and restart the controllers`, advised)
	}
	return title, rest + ". If this continues, " + next
}

// isElecting reports whether p is the responding controller and recently took part in a failed
// election. That shows that a quorum was running, even if requests to distant members time out.
func isElecting(p wire.RaftPeer) bool { return p.Self && p.FailedElections > 0 }

// advisedMultiplier returns the first value in advisedMultipliers that exceeds current, if any.
func advisedMultiplier(current float64) (float64, bool) {
	at := slices.IndexFunc(advisedMultipliers, func(m float64) bool { return m > current })
	if at < 0 {
		return 0, false
	}
	return advisedMultipliers[at], true
}
