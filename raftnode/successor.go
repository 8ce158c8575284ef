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
	// successorTimeout is how long a leader that is looking for a successor waits for a voter that
	// may be down to say whether it is ready to lead.
	successorTimeout = 200 * time.Millisecond
	// slowSuccessorTimeout replaces successorTimeout for a voter that accepts heartbeats. It allows
	// for a busy disk, or for opening a connection to a distant site.
	slowSuccessorTimeout = time.Second
	// replayBacklog is the number of unapplied entries above which a voter immediately declines to
	// become the leader. A voter that is less far behind tries to catch up before the leader's
	// request times out, and reports that it is ready only if it does.
	replayBacklog = 256
	// replayGrace is how long a new leader replays its log before it looks for a voter that could
	// lead instead, and the pause between two such searches. A shorter replay is not worth another
	// election.
	replayGrace = 200 * time.Millisecond

	// handOverCheck is how often a leader that is a tie-breaker (a controller that votes but avoids
	// leading) looks for a successor. The tie-breaker also remains the leader for at least this
	// long, so that requests that were waiting for a leader can complete.
	handOverCheck = time.Second
	// handOverPause is the minimum time between two transfers of leadership by a tie-breaker. Each
	// transfer suspends the detection of lost jobs while agents reconnect, and the successor may
	// fail again.
	handOverPause = 5 * time.Minute
	// handOverRetry is the pause after a tie-breaker has failed to transfer leadership. The pause
	// doubles after each failure, up to handOverPause, because the leader accepts no changes during
	// an attempt.
	handOverRetry = 10 * time.Second
	// takeOverTimeout is how long a successor may need for its election and its first heartbeat.
	takeOverTimeout = 2 * time.Second
)

// TieBreaker reports whether this node votes but avoids leading: it leads only as a last choice.
func (n *Node) TieBreaker() bool { return n.reports.own().TieBreaker }

// SetTieBreaker sets whether this node avoids leading (Config.TieBreaker). It does not wait for the
// other controllers to learn of the change.
func (n *Node) SetTieBreaker(on bool) {
	n.reports.mu.Lock()
	defer n.reports.mu.Unlock()
	if n.reports.self.TieBreaker != on {
		n.reports.self.TieBreaker = on
		signal(n.reports.unsent)
	}
}

// isTieBreaker reports whether a member, according to its latest report, votes but avoids leading.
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

// compare orders candidates whose logs are equal, best first. Tie-breakers, which avoid leading,
// come last. Otherwise, the lower ID comes first.
func (a candidate) compare(b candidate) int {
	switch {
	case a.tieBreaker == b.tieBreaker:
		return strings.Compare(a.id, b.id)
	case a.tieBreaker:
		return 1
	}
	return -1
}

// compareVoters orders two voters by preference as leader (see candidate.compare), using what each
// last reported about whether it avoids leading.
func (n *Node) compareVoters(a, b string) int {
	return candidate{a, n.isTieBreaker(a)}.compare(candidate{b, n.isTieBreaker(b)})
}

// transfer hands leadership to another voter. It prefers a voter that confirms that it is ready,
// because any other may be replaying its log. Next come voters that are slow to respond, and then a
// voter that declined. If transfer picks none of these, raft picks the voter with the longest log.
func (r *instance) transfer(ctx context.Context) error {
	found := r.findSuccessors(ctx, r.config.scaled(slowSuccessorTimeout), r.successorProbe())
	if found.ready != "" {
		return r.transferTo(ctx, found.ready)
	}
	// The tie-breaker may have stopped while the other voters were asked. If so, try the rest.
	if found.readyTieBreaker != "" {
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
	if found.declined != "" { // better than letting raft choose, which might pick a voter that is down
		if err := r.transferTo(ctx, found.declined); !errors.Is(err, ErrRefusedMember) {
			return err
		}
	}
	return r.awaitTransfer(ctx, r.raft.LeadershipTransfer)
}

// finishReplay waits until this newly elected leader has applied its whole log, or until ctx ends,
// which happens when its term ends. While waiting, it makes at most one attempt to transfer
// leadership, and only to a voter that is ready.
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
		// The previous leader handed leadership to this node. Do not transfer it again, because it
		// could go back to the previous leader, which had a reason to give it up.
		return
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

// successorProbe returns the request with which a leader that has finished replaying its log asks a
// voter whether it is ready to take over.
func (r *instance) successorProbe() probeRequest {
	return probeRequest{Op: opDisk, Index: r.machine.current()}
}

// awaitCaughtUp returns nil once this node has applied enough entries to take over from the leader.
// q is the leader's request (opDisk) that asks whether this node is ready to lead.
//
// A leader that is still replaying cannot require this node to reach the end of the leader's log,
// because followers learn of commits only as the leader applies them. In that case, it is enough
// that this node has finished its own replay and is ahead of the leader.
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

// successors groups the voters by how they responded when asked whether they are ready to lead.
// Each field is the ID of one voter in that group, or "" if there is none.
type successors struct {
	// ready is a voter that has a working disk and has applied as many entries as this node. Such a
	// voter is receiving new entries and is not replaying its log, which can take 5 s with 50,000
	// jobs.
	ready string
	// slow is a voter that responds to heartbeats, but did not say in time whether it is ready.
	slow string
	// Voters that avoid leading (tie-breakers) are recorded here instead of in ready and slow.
	readyTieBreaker, slowTieBreaker string
	// declined is a voter that refused to lead, because it is replaying its log or cannot write to
	// its disk.
	declined string
}

// findSuccessors asks the other voters whether they could take over as leader. It returns as soon
// as one is ready, unless that one is a tie-breaker, which avoids leading.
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
			case !timedOut || !r.responds(id, r.config.heartbeat()): // the voter is unreachable, so skip it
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

// askSuccessor asks a voter whether it is ready to lead. It gives up after the short
// successorTimeout unless the voter has recently accepted a heartbeat, because a leader that is
// shutting down serves no requests while it waits.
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

// handOver runs until ctx ends. Whenever this node is the leader although it is configured to avoid
// leading (a tie-breaker), it tries to transfer leadership to a regular voter.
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
		// The error does not tell who the leader is now. A slow successor can still win after raft
		// has timed out, and a transfer that returned no error can end in a lost election.
		err := r.transferTo(ctx, to)
		switch {
		case !r.awaitOtherLeader(ctx):
			n.logger.Warn("failed to transfer leadership", "to", to, "retry_in", retry, "err", err)
			notBefore, retry = time.Now().Add(retry), min(2*retry, handOverPause)
		// The transfer succeeded, so pause before the next. There is no pause if this node was the
		// first leader that it has seen, because it then led only by starting before the others.
		case !r.transport.last.isFirst(epoch.Term):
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
