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

	// monitorAfter is how long a stream lasts, or a request shows no progress, before it uses the monitor.
	// So short calls cause no further requests, and neither do calls that a busy controller has queued,
	// because it reports progress. An election begins after 400 ms at the earliest.
	monitorAfter = 350 * time.Millisecond

	// confirmWithin is how much later than the first node another one may report a new term. A new leader
	// contacts all followers at once.
	confirmWithin = 100 * time.Millisecond

	// leaderWait is the longest time that a controller waits before it responds to pathLeader.
	leaderWait = 32 * time.Second

	// After a failure or a response without news, the time between two requests to a node doubles from
	// monitorPauseMin to monitorPauseMax.
	monitorPauseMin = time.Second
	monitorPauseMax = 8 * time.Second

	// monitorRefused is the pause after a refusal, such as that of an older controller.
	monitorRefused = time.Minute
)

// errNodeSilent is why a connection is closed whose node the leader reports as silent.
var errNodeSilent = errors.New("the controller does not respond to the leader")

// monitor finds silent nodes before their connections time out. While long calls are in progress, it has
// one request at each node that waits for a new leader. A node is silent if it does not report a new
// term that another one has reported, or if the leader reports it. A replaced leader gets no time for that.
//
// That is only a hint: calls continue elsewhere, and still use a silent node if no other one responds.
// A nil monitor finds nothing.
type monitor struct {
	client *Client

	mu     sync.Mutex // guards the fields below, and those of round
	users  int
	round  *round          // nil without users
	alerts map[*node]alert // for the next time that a node becomes silent
}

// alert is a context that ends with the reason why a node is silent.
type alert struct {
	ctx  context.Context
	fire context.CancelCauseFunc
}

// round is the state of a monitor from its first user to its last.
type round struct {
	cancel context.CancelFunc
	work   sync.WaitGroup

	terms  map[*node]uint64 // the highest that each node has reported
	latest wire.Leader      // the report of the highest term
	former string           // the leader before that of latest, if it was another controller
	due    uint64           // the term that every node should have reported by now
	silent map[*node]bool
}

// use runs the monitor from monitorAfter on, until release is called. The last release waits for the
// goroutines of the monitor.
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

// useNow is use without the delay.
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

// poll receives the reports of one node until ctx ends.
func (m *monitor) poll(ctx context.Context, r *round, n *node) {
	var known *wire.Leader // nil before the first response
	pause := monitorPauseMin
	for ctx.Err() == nil {
		asked := time.Now()
		report, err := m.client.awaitLeader(ctx, n, known)
		switch {
		case err == nil && isNews(report, known):
			m.update(r, n, func() { r.record(n, report) })
			// The first response proves no change, and other nodes may still be connecting.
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

// isNews reports whether a node has reported more than known, its earlier report or nil.
func isNews(report wire.Leader, known *wire.Leader) bool {
	if known == nil || report.Term > known.Term {
		return true
	}
	return report.Term == known.Term && !slices.Equal(report.Silent, known.Silent)
}

// awaitLeader returns the leader that a node knows. Unless known is nil, the node first waits for news.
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

// record stores the report of a node. Only the leader knows who is silent.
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

// whySilent returns why a node counts as silent, or nil.
func (r *round) whySilent(n *node) error {
	id := n.id()
	switch {
	case r.terms[n] < r.due:
		return &relay.MovedError{}
	case id != "" && id == r.former && r.terms[n] < r.latest.Term: // if it works, it ends its streams, too
		return &relay.MovedError{}
	case slices.Contains(r.latest.Silent, id):
		return errNodeSilent
	case id == "" && len(r.latest.Silent) > 0: // it has never responded, so it may be one of them
		return errNodeSilent
	}
	return nil
}

// replacement returns the leader if it has responded in this round, else the node that has just responded.
// A follower would need a further connection for each stream.
func (r *round) replacement(nodes []*node, responded *node) *node {
	for _, n := range nodes {
		if r.terms[n] > 0 && n.id() == r.latest.ID && r.whySilent(n) == nil {
			return n
		}
	}
	return responded
}

// update changes a round after a response of a node, and alerts the users of nodes that have become
// silent. Before that, it replaces a silent preferred node, because the next one in the list may be in the
// same rack.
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

// onSilent calls f in its own goroutine when a node becomes silent, unless stop was called. A node that is
// silent already causes no call: the caller has found no better one, and would reconnect without end.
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

// isSilent reports whether a node counts as silent now.
func (m *monitor) isSilent(n *node) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.round != nil && m.round.silent[n]
}

// silentLast moves the silent nodes to the end of a list.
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
