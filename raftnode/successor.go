package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/internal/clock"
)

const (
	// successorTimeout is how long a leader waits for the answer of a voter that may be down.
	successorTimeout = 200 * time.Millisecond
	// slowSuccessorTimeout replaces successorTimeout for a voter that accepts heartbeats. It allows
	// for a busy disk, or for opening a connection to a distant site.
	slowSuccessorTimeout = time.Second
	// replayBacklog is the number of unapplied entries above which a voter declines to become the
	// leader without trying to apply them in time. Fewer entries do not make a voter ready.
	replayBacklog = 256
	// replayGrace is how long a new leader replays its log before it looks for a successor, and the
	// pause between two searches. A shorter replay is not worth another election.
	replayGrace = 200 * time.Millisecond

	// handOverCheck is the interval at which a tie-breaker that leads looks for a successor. It also leads for at
	// least this time, so that the requests that have waited for a leader complete.
	handOverCheck = time.Second
	// handOverPause is the minimum time between two hand-overs. Each begins a holdoff, and the successor may
	// fail again.
	handOverPause = 5 * time.Minute
	// handOverRetry is the pause after a hand-over that has failed. It doubles up to handOverPause, because a
	// leader accepts no changes during an attempt.
	handOverRetry = 10 * time.Second
	// takeOverTimeout is how long a successor may need for its election and its first heartbeat.
	takeOverTimeout = 2 * time.Second
)

// TieBreaker reports whether this node is the last choice as a leader.
func (n *Node) TieBreaker() bool { return n.reports.own().TieBreaker }

// SetTieBreaker changes Config.TieBreaker. It does not wait until the other controllers have received it.
func (n *Node) SetTieBreaker(on bool) {
	n.reports.mu.Lock()
	defer n.reports.mu.Unlock()
	if n.reports.self.TieBreaker != on {
		n.reports.self.TieBreaker = on
		signal(n.reports.unsent)
	}
}

// isTieBreaker reports whether a member has last reported that it is a tie-breaker.
func (n *Node) isTieBreaker(id string) bool {
	if id == n.config.NodeID {
		return n.TieBreaker()
	}
	last, known := n.reported(id)
	return known && last.TieBreaker
}

// candidate is a voter that could become the leader.
type candidate struct {
	id         string
	tieBreaker bool
}

// compare sorts candidates with equal logs: tie-breakers last, and then by ID.
func (a candidate) compare(b candidate) int {
	switch {
	case a.tieBreaker == b.tieBreaker:
		return strings.Compare(a.id, b.id)
	case a.tieBreaker:
		return 1
	}
	return -1
}

// compareVoters is candidate.compare by the last reports of two voters.
func (n *Node) compareVoters(a, b string) int {
	return candidate{a, n.isTieBreaker(a)}.compare(candidate{b, n.isTieBreaker(b)})
}

// transfer transfers leadership to the best successor, or else to the voter with the longest log. A
// voter that has not confirmed its readiness may be replaying its log, so it is chosen only if no
// voter has confirmed.
func (r *instance) transfer(ctx context.Context) error {
	found := r.findSuccessors(ctx, r.config.scaled(slowSuccessorTimeout), r.successorProbe())
	if found.ready != "" {
		return r.transferTo(ctx, found.ready)
	}
	if found.readyTieBreaker != "" { // it may have stopped while the others were probed
		if err := r.transferTo(ctx, found.readyTieBreaker); !errors.Is(err, ErrRefusedMember) {
			return err
		}
	}
	others, _ := r.otherVoters()
	raftMayChooseWorse := found.declined != "" || slices.ContainsFunc(others, r.isTieBreaker)
	if found.slow != "" && raftMayChooseWorse {
		if err := r.transferTo(ctx, found.slow); !errors.Is(err, ErrRefusedMember) {
			return err
		}
	}
	if found.slowTieBreaker != "" {
		return r.transferTo(ctx, found.slowTieBreaker)
	}
	if found.declined != "" { // raft might choose a voter that is down
		if err := r.transferTo(ctx, found.declined); !errors.Is(err, ErrRefusedMember) {
			return err
		}
	}
	return r.awaitTransfer(ctx, r.raft.LeadershipTransfer)
}

// finishReplay returns when this new leader has applied its whole log, or when ctx ends with its
// term. Meanwhile it makes at most one attempt to transfer leadership, and only to a ready voter.
func (n *Node) finishReplay(ctx context.Context) {
	r := n.running()
	r.backlog.inherit(n.store, r.counter("last_snapshot_index"))
	if !r.backlog.replay().Active {
		return
	}
	replaying, finished := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() {
		defer finished()
		_ = r.backlog.awaitReplay(ctx) // fails only if ctx ends
	})
	if r.transport.last.transferredTo(r.raft.CurrentTerm()) {
		return // the previous leader has chosen this node, and might get back what it must give up
	}
	for clock.Sleep(replaying, replayGrace) == nil {
		progress := r.backlog.replay()
		request := probeRequest{Op: opDisk, Index: progress.Target, Replayed: &progress.Applied}
		found := r.findSuccessors(replaying, r.config.scaled(slowSuccessorTimeout), request)
		to := cmp.Or(found.ready, found.readyTieBreaker)
		if to == "" || replaying.Err() != nil {
			continue
		}
		r.logger.Info("this controller is replaying its log, transferring leadership", "to", to, "index", progress.Applied, "target", progress.Target)
		if err := r.transferTo(ctx, to); err != nil && ctx.Err() == nil {
			r.logger.Warn("failed to transfer leadership", "to", to, "err", err)
		}
		return
	}
}

// successorProbe returns the request with which a leader in its epoch looks for a ready voter.
func (r *instance) successorProbe() probeRequest {
	return probeRequest{Op: opDisk, Index: r.machine.current()}
}

// awaitCaughtUp returns nil when this node has applied enough to succeed the sender of opDisk.
//
// A replaying leader cannot demand the end of its log, because followers learn of commits only as
// it applies them. It is enough that this node has finished its own replay and is ahead of that
// leader. Builds that ignore Replayed do wait for Index, which is stricter.
func (n *Node) awaitCaughtUp(ctx context.Context, q probeRequest) error {
	errReplaying := fmt.Errorf("%s is replaying its log", n.config.NodeID)
	progress := n.Replay()
	switch {
	case progress.Applied+replayBacklog < q.Index:
		return errReplaying
	case q.Replayed == nil:
		return n.machine.wait(ctx, q.Index)
	case progress.Active, progress.Target <= *q.Replayed:
		return errReplaying
	}
	return n.machine.wait(ctx, progress.Target)
}

// successors contains a voter of each kind, or "".
type successors struct {
	// ready has a working disk and has applied as much as this node. So it receives new entries, and does not
	// replay its log, which took 5 s with 50,000 jobs.
	ready string
	// slow responds to heartbeats, but has not responded to the request in time.
	slow string
	// Tie-breakers are recorded here instead of in ready and slow.
	readyTieBreaker, slowTieBreaker string
	// declined is replaying its log or cannot write to its disk.
	declined string
}

// findSuccessors probes the other voters, and returns as soon as one that is not a tie-breaker is
// ready.
func (r *instance) findSuccessors(ctx context.Context, timeout time.Duration, request probeRequest) (found successors) {
	others, _ := r.otherVoters()
	var asking sync.WaitGroup
	var mu sync.Mutex // guards found
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, id := range others {
		asking.Go(func() {
			response, err := r.askSuccessor(ctx, id, request)
			timedOut := ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil && response.TieBreaker:
				found.readyTieBreaker = cmp.Or(found.readyTieBreaker, id)
			case err == nil:
				found.ready = cmp.Or(found.ready, id)
				cancel()
			case errors.Is(err, errRejected):
				found.declined = id
			case !timedOut || !r.responds(id, r.config.heartbeat()): // unreachable
			case r.isTieBreaker(id):
				found.slowTieBreaker = id
			default:
				found.slow = id
			}
		})
	}
	asking.Wait()
	return found
}

// askSuccessor probes a voter. It gives up after successorTimeout unless the voter has recently
// accepted a heartbeat, because a stopping leader serves no requests while it waits.
func (r *instance) askSuccessor(ctx context.Context, id string, request probeRequest) (probeResponse, error) {
	if !r.responds(id, r.config.scaled(slowSuccessorTimeout)) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.config.scaled(successorTimeout))
		defer cancel()
	}
	response, err := r.probes.ask(ctx, id, request)
	if err != nil {
		err = errors.Join(err, ctx.Err())
	}
	return response, err
}

// responds reports whether a follower has accepted a heartbeat within the given time.
func (r *instance) responds(id string, within time.Duration) bool {
	return r.transport.ackedSince([]string{id}, r.raft.CurrentTerm(), time.Now().Add(-within)) > 0
}

// handOver transfers leadership while this node leads as a tie-breaker, until ctx ends.
func (n *Node) handOver(ctx context.Context) {
	r := n.running()
	var notBefore time.Time
	retry := handOverRetry
	for clock.Tick(ctx, handOverCheck) == nil {
		epoch, leads := n.Epoch()
		if !leads || !n.TieBreaker() {
			continue
		}
		if time.Now().Before(notBefore) || n.deps.Clock.Now().Sub(epoch.Started) < handOverCheck {
			continue
		}
		to := r.findSuccessors(ctx, probeTimeout, r.successorProbe()).ready
		if to == "" {
			continue
		}
		n.logger.Info("this controller is a tie-breaker, transferring leadership", "to", to)
		// The error does not show who leads: a slow successor wins after raft's timeout, and another one can lose.
		err := r.transferTo(ctx, to)
		switch {
		case !r.awaitOtherLeader(ctx):
			n.logger.Warn("failed to transfer leadership", "to", to, "retry_in", retry, "err", err)
			notBefore, retry = time.Now().Add(retry), min(2*retry, handOverPause)
		case !r.transport.last.isFirst(epoch.Term): // the first leader only shows which node started first
			notBefore, retry = time.Now().Add(handOverPause), handOverRetry
		}
	}
}

// awaitOtherLeader reports whether another node leads within takeOverTimeout.
func (r *instance) awaitOtherLeader(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, r.config.scaled(takeOverTimeout))
	defer cancel()
	for {
		if id := r.leader().ID; id != "" && id != r.config.NodeID {
			return true
		}
		if clock.Sleep(ctx, commitTimeout) != nil {
			return false
		}
	}
}
