package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
)

// leaderPace multiplies the heartbeat timeout of a leader, from which raft derives the pause
// between a heartbeat's response and the next heartbeat: 10 to 20% of the timeout, or 48 to 96 ms.
// The pause plus a round trip of 300 ms must fit into the leader's lease of 400 ms.
const leaderPace = 1.2

// backoffFactors multiply the election timeout, and are indexed by the number of terms that have
// ended without a leader. An election waits for up to 12 consecutive disk syncs. Smaller steps would
// waste that time on each attempt that is still too short, so the first step already allows for
// syncs of 200 ms. The last step allows for 500 ms.
var backoffFactors = []time.Duration{1, 6, 12, 16}

// settledHeartbeats is how many heartbeat timeouts a leader must last before its election counts as
// successful in Elections. A winner that cannot reach a quorum in time steps down sooner.
const settledHeartbeats = 5

// electingHeartbeats is how many heartbeat timeouts can pass without a new term before
// Elections.Failed is reset. It covers twice the longest election timeout, because raft randomizes
// that timeout, plus the next pre-vote.
const electingHeartbeats = 40

// timeouts is the state from which raft's heartbeat and election timeouts are derived.
type timeouts struct {
	mu    sync.Mutex // guards the next fields, and serializes changes of raft's configuration
	leads bool
	// leaderless is the number of terms, including the current one, since this node saw a leader.
	leaderless int
	candidate  bool
	elections  Elections
}

// Elections describes the progress of leader elections, as one node sees it.
type Elections struct {
	// Settled reports whether the node has had the same leader for two seconds, scaled by
	// Config.Multiplier.
	Settled bool
	// Failed is the number of consecutive terms that the node has seen begin and end without a settled
	// leader. They had no winner, or one that soon lost its leadership. Failed returns to 0 when the
	// node's term stops advancing, as it does without a quorum.
	Failed int
}

// Elections returns the progress of leader elections. It does not wait for the disk or for raft.
func (n *Node) Elections() Elections {
	r := n.running()
	if r == nil {
		return Elections{}
	}
	r.timeouts.mu.Lock()
	defer r.timeouts.mu.Unlock()
	return r.timeouts.elections
}

// signalled is called when raft has gained or lost leadership.
func (r *instance) signalled(leads bool) {
	if !leads {
		r.transport.appended.wake()
	}
	r.timeouts.mu.Lock()
	defer r.timeouts.mu.Unlock()
	r.timeouts.leads = leads
	r.timeouts.leaderless = 0
	r.reload(r.currentTimeouts())
}

// watchElections lengthens the timeouts while terms pass without a leader, and resets them once
// there is one. It also keeps Node.Elections up to date. It runs until ctx ends.
func (r *instance) watchElections(ctx context.Context) {
	last := Leader{Term: max(r.raft.CurrentTerm(), 1)} // a new cluster's first election is for term 2
	var leaderSince, termSince time.Time
	// These variables count observed term changes, so all terms that this node missed while it was
	// down count as one.
	var leaderless, unsettled int
	for clock.Tick(ctx, watchInterval) == nil {
		_, id := r.raft.LeaderWithID()
		current := Leader{ID: string(id), Term: max(r.raft.CurrentTerm(), last.Term)}
		if current.Term != last.Term {
			leaderless++
			unsettled++
			termSince = time.Now()
		}
		if current != last {
			last, leaderSince = current, time.Now()
		}
		// A leader can come and go between two ticks.
		if current.ID != "" || r.transport.last.latestTerm() >= current.Term {
			leaderless = 0
		}
		settled := current.ID != "" && time.Since(leaderSince) >= settledHeartbeats*r.config.heartbeat()
		if settled || time.Since(termSince) >= electingHeartbeats*r.config.heartbeat() {
			unsettled = 0
		}
		r.recordElections(Elections{Settled: settled, Failed: max(unsettled-1, 0)}, leaderless)
	}
}

func (r *instance) recordElections(elections Elections, leaderless int) {
	r.timeouts.mu.Lock()
	defer r.timeouts.mu.Unlock()
	r.timeouts.elections = elections
	candidate := r.raft.State() == raft.Candidate
	if leaderless != r.timeouts.leaderless || candidate != r.timeouts.candidate {
		r.timeouts.leaderless, r.timeouts.candidate = leaderless, candidate
		r.reload(r.currentTimeouts())
	}
}

// currentTimeouts returns raft's configuration with the timeouts that apply now. It requires
// r.timeouts.mu.
func (r *instance) currentTimeouts() raft.ReloadableConfig {
	config, base := r.raft.ReloadableConfig(), r.config.heartbeat()
	backedOff := func(failedTerms int) time.Duration {
		return base * backoffFactors[min(failedTerms, len(backoffFactors)-1)]
	}
	switch {
	case r.timeouts.leads:
		paced := time.Duration(leaderPace * float64(base))
		config.HeartbeatTimeout, config.ElectionTimeout = paced, paced
	case r.timeouts.leaderless == 0:
		config.HeartbeatTimeout, config.ElectionTimeout = base, base
	default:
		// A voter waits for the outcome of the current term with its heartbeat timeout. If that stayed
		// short, a voter with a fast disk would interrupt every election that waits for a slow one.
		config.HeartbeatTimeout = backedOff(r.timeouts.leaderless - 1)
		// A winner schedules its first heartbeat from this timeout, possibly before signalled has run.
		if r.timeouts.candidate {
			config.HeartbeatTimeout = base
		}
		// Raft reads the election timeout only when it next becomes a candidate. By then the
		// current term will have failed too, so count that term here.
		config.ElectionTimeout = backedOff(r.timeouts.leaderless)
	}
	return config
}

// checkContactNow makes raft check for missing heartbeats immediately, which it does whenever its
// heartbeat timeout is shortened.
func (r *instance) checkContactNow() {
	r.timeouts.mu.Lock()
	defer r.timeouts.mu.Unlock()
	config := r.currentTimeouts()
	longer := config
	longer.HeartbeatTimeout += time.Millisecond
	longer.ElectionTimeout += time.Millisecond
	r.reload(longer)
	r.reload(config)
}

// reload applies config to raft. The caller must hold r.timeouts.mu.
func (r *instance) reload(config raft.ReloadableConfig) {
	if err := r.raft.ReloadConfig(config); err != nil {
		r.logger.Error("failed to change the timeouts", "err", err)
	}
}
