package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/internal/clock"
	"rcd/relay"
	"rcd/wire"
)

const (
	pathLeader = "/v1/leader"

	// monitorAfter is how long a stream must last, or a request must stall, before the client
	// starts checking for unreachable controllers. Short calls therefore cause no extra requests.
	// Neither do calls that a busy controller has queued, because the controller reports progress.
	// An election starts no sooner than 400 ms after a failure.
	monitorAfter = 350 * time.Millisecond

	// confirmWithin is how long after one controller reports a new Raft term the others must report
	// it too, or else be considered unreachable. It can be short, because a new leader contacts all
	// followers at once.
	confirmWithin = 100 * time.Millisecond

	// leaderWait is the longest time that a controller holds a long poll for a leader change.
	leaderWait = 32 * time.Second

	// If a controller fails to answer the long poll for a leader change, or reports no change, the
	// interval between polls to it doubles from monitorPauseMin up to monitorPauseMax.
	monitorPauseMin = time.Second
	monitorPauseMax = 8 * time.Second

	// monitorRefused is the pause after a controller rejects the long poll for a leader change.
	monitorRefused = time.Minute
)

// errNodeSilent is the cause for closing a connection to a node that the leader reports as
// unreachable.
var errNodeSilent = errors.New("the controller does not respond to the leader")

// monitor detects unreachable ("silent") controllers before their connections time out. While long
// calls are in progress, it keeps one long poll open to each node (controller address), waiting for
// a leader change. A node counts as silent if the leader reports it as unreachable, or if another
// node has reported a new Raft term and this one does not follow within confirmWithin. The previous
// term's leader counts as silent at once, until it reports the new term.
//
// The result is only a hint: calls move to other nodes, but still use a silent node if no other
// responds. A nil monitor detects nothing.
type monitor struct {
	client *Client

	mu     sync.Mutex // guards the fields below, and those of round
	users  int
	round  *round          // the current run of the monitor; nil while no call uses it
	alerts map[*node]alert // each fires the next time that its controller becomes unreachable
}

// alert is a context that is canceled when a controller becomes unreachable. Its cause says why.
type alert struct {
	ctx  context.Context
	fire context.CancelCauseFunc
}

// round holds what the monitor has learned about the controllers during one run. A run lasts as
// long as any client call is using the monitor.
type round struct {
	cancel context.CancelFunc
	work   sync.WaitGroup

	terms  map[*node]uint64 // the highest term that each node has reported
	latest wire.Leader      // the report with the highest term
	former string           // the leader before latest.ID, or "" if it was re-elected
	due    uint64           // the term that every node should have reported by now
	silent map[*node]bool
}

// use starts watching for unreachable controllers after the delay monitorAfter, and continues until
// release is called. Concurrent callers share one run, and the last one's release waits for the
// monitor's goroutines to exit.
func (m *monitor) use() (release func()) {
	if m == nil {
		return func() {}
	}
	joined := make(chan struct{})
	timer := time.AfterFunc(monitorAfter, func() {
		m.join()
		close(joined)
	})
	return func() {
		if !timer.Stop() {
			<-joined
			m.leave()
		}
	}
}

// useNow is like use, but starts watching for unreachable controllers immediately.
func (m *monitor) useNow() (release func()) {
	if m == nil {
		return func() {}
	}
	m.join()
	return m.leave
}

func (m *monitor) join() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.users++; m.users > 1 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &round{cancel: cancel, terms: map[*node]uint64{}, silent: map[*node]bool{}}
	m.round = r
	for _, n := range m.client.nodes {
		r.work.Go(func() { m.poll(ctx, r, n) })
	}
}

func (m *monitor) leave() {
	m.mu.Lock()
	r := m.round
	if m.users--; m.users > 0 {
		m.mu.Unlock()
		return
	}
	m.round = nil
	m.mu.Unlock()
	r.cancel()
	r.work.Wait()
}

// poll repeatedly asks the controller n who the leader is, and records each change in r, until ctx
// ends.
func (m *monitor) poll(ctx context.Context, r *round, n *node) {
	var known *wire.Leader // nil before the first response
	pause := monitorPauseMin
	for ctx.Err() == nil {
		asked := time.Now()
		report, err := m.client.awaitLeader(ctx, n, known)
		switch {
		case err == nil && isNews(report, known):
			m.update(r, n, func() { r.record(n, report) })
			// After a change, give the other controllers confirmWithin to report the same term.
			// Skip this for n's first response, which indicates no change, and may arrive while the
			// client is still connecting to the others.
			if known != nil && clock.Sleep(ctx, confirmWithin) == nil {
				m.update(r, n, func() { r.due = max(r.due, report.Term) })
			}
			known, pause = &report, monitorPauseMin
		case err != nil && classify(err) != nextNode:
			_ = clock.Sleep(ctx, jitter(monitorRefused)) // the loop checks ctx
		default:
			_ = clock.Sleep(ctx, jitter(pause)-time.Since(asked))
			pause = min(2*pause, monitorPauseMax)
		}
	}
}

// isNews reports whether report has a newer Raft term than known, or a different list of
// unreachable controllers in the same term. known is the same controller's previous report, or nil.
func isNews(report wire.Leader, known *wire.Leader) bool {
	if known == nil || report.Term > known.Term {
		return true
	}
	return report.Term == known.Term && !slices.Equal(report.Silent, known.Silent)
}

// awaitLeader asks a node who the leader is. If known is not nil, the node first waits for its
// information to differ from known.
func (c *Client) awaitLeader(ctx context.Context, n *node, known *wire.Leader) (report wire.Leader, err error) {
	r := &call{method: http.MethodGet, path: pathLeader}
	if known != nil {
		q := url.Values{"term": {strconv.FormatUint(known.Term, 10)}, "silent": {strings.Join(known.Silent, ",")}}
		r.path, r.waits = pathLeader+"?"+q.Encode(), leaderWait
	}
	a, err := c.exchange(ctx, n, r, func() {})
	if err == nil {
		err = json.Unmarshal(a.body, &report)
	}
	return report, err
}

// record stores what the controller n has reported about the leader. Within a Raft term, only the
// leader's own report replaces r.latest, because only the leader knows which controllers are
// unreachable.
func (r *round) record(n *node, report wire.Leader) {
	r.terms[n] = report.Term
	if report.Term > r.latest.Term {
		if r.former = r.latest.ID; r.former == report.ID {
			r.former = ""
		}
	}
	fromCurrentLeader := report.Term == r.latest.Term && report.ID == n.id()
	if report.Term > r.latest.Term || fromCurrentLeader {
		r.latest = report
	}
}

// whySilent returns why the controller n is considered unreachable, or nil if it is not.
func (r *round) whySilent(n *node) error {
	id := n.id()
	switch {
	case r.terms[n] < r.due:
		return &relay.MovedError{}
	case id != "" && id == r.former && r.terms[n] < r.latest.Term:
		// n is the former leader and has not reported the new term. Leaving it at once costs
		// nothing: if it is healthy, it ends its streams anyway when it learns that it has been
		// replaced.
		return &relay.MovedError{}
	case slices.Contains(r.latest.Silent, id):
		return errNodeSilent
	case id == "" && len(r.latest.Silent) > 0:
		// n has never responded, so its ID is unknown. It may be one of those reported as
		// unreachable.
		return errNodeSilent
	}
	return nil
}

// replacement returns the controller to use instead of an unreachable one. It prefers the leader,
// because a follower needs an extra connection to forward each stream. If the leader has not
// answered the monitor or is unreachable too, it returns its last argument, the controller that has
// just responded.
func (r *round) replacement(nodes []*node, responded *node) *node {
	for _, n := range nodes {
		if r.terms[n] > 0 && n.id() == r.latest.ID && r.whySilent(n) == nil {
			return n
		}
	}
	return responded
}

// update runs change, which modifies r after a response from the given controller. It then notifies
// the client calls that are using a controller that has just become unreachable. If the client's
// first choice of controller is unreachable, update first switches to one that is known to respond,
// because the next address in the list may be in the same failed rack.
func (m *monitor) update(r *round, by *node, change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.round != r {
		return
	}
	change()
	if next := r.replacement(m.client.nodes, by); r.whySilent(m.client.preferred()) != nil && r.whySilent(next) == nil {
		m.client.prefer(next)
	}
	for _, n := range m.client.nodes {
		why := r.whySilent(n)
		if a, ok := m.alerts[n]; ok && why != nil && !r.silent[n] {
			a.fire(why)
			delete(m.alerts, n)
		}
		r.silent[n] = why != nil
	}
}

// onSilent calls f in its own goroutine when the controller n becomes unreachable, unless stop is
// called first. If n is already considered unreachable, f is not called for that: the caller chose
// n for lack of a better controller, and would otherwise reconnect forever.
func (m *monitor) onSilent(n *node, f func(why error)) (stop func() bool) {
	if m == nil {
		return func() bool { return true }
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a, ok := m.alerts[n]
	if !ok {
		a.ctx, a.fire = context.WithCancelCause(context.Background())
		m.alerts[n] = a
	}
	return context.AfterFunc(a.ctx, func() { f(context.Cause(a.ctx)) })
}

// isSilent reports whether the controller n is currently considered unreachable.
func (m *monitor) isSilent(n *node) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.round != nil && m.round.silent[n]
}

// silentLast moves the unreachable controllers to the end of a list.
func (m *monitor) silentLast(nodes []*node) []*node {
	if m == nil {
		return nodes
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.round == nil {
		return nodes
	}
	var responding, silent []*node
	for _, n := range nodes {
		if m.round.silent[n] {
			silent = append(silent, n)
		} else {
			responding = append(responding, n)
		}
	}
	return append(responding, silent...)
}
