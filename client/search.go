package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/overload"
	"rcd/internal/progress"
)

// After these times, the request is also sent to the next node. This is safe, because changes have
// a request ID.
const (
	// connectHedge: no connection yet. An address that drops packets must cost less than 300 ms;
	// most networks connect in a tenth of this time.
	connectHedge = 200 * time.Millisecond
	// readHedge: connected, but no byte moves. A stopped process still accepts connections.
	readHedge = time.Second
	// writeHedge is longer, because changes wait for a leader, and more requests would add load
	// during an election.
	writeHedge = 2 * time.Second
)

// Timeouts of one attempt at one node. They count from its last progress.
const (
	connectTimeout = 3 * time.Second
	// answerTimeout: a node can wait for a leader for 5 s before it responds.
	answerTimeout = 6 * time.Second
	// bodyTimeout: maximum time between two parts of a response.
	bodyTimeout = 5 * time.Second
)

// The delay before a retry at the same node doubles from backoffMin to backoffMax.
const (
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second
)

// class is how to continue after a failed attempt.
type class int

const (
	final      class = iota // return the error: all nodes would respond the same
	nextNode                // try the next node
	overloaded              // pause, then retry
)

// search tries nodes until one responds. All attempts have ended when run returns.
type search[T any] struct {
	nodes        []*node
	monitor      *monitor      // if it finds a node silent, the next attempt begins at once; may be nil
	hedge        time.Duration // delay between the connection, or the last progress, and the next attempt
	retryTimeout time.Duration
	spent        time.Duration // the part of retryTimeout that has passed before the search
	// backoff paces the retries after responses of the class overloaded. Each restarts retryTimeout.
	backoff backoff
	// object: the progress of other objects at the same node counts too. On a slow link, one of several
	// connections can pause for seconds.
	object bool

	// try sends the request to one node, and calls connected when it is connected. That call blocks
	// while another attempt makes progress. try returns soon after its context ends.
	try func(ctx context.Context, n *node, connected func()) (T, error)
	// discard, if not nil, closes an unused second response.
	discard func(T)
	// waiting, if not nil, is called once if no node has responded after waitAfter.
	waiting   func(failures []Failure)
	waitAfter time.Duration

	// settle: after retryTimeout, wait for the current attempts, because the outcome of a cancelled
	// change is unknown. answerTimeout limits each.
	settle bool
	// enough, if not nil, reports whether to stop retrying. It is called after each failure once
	// all nodes have failed.
	enough func(failures []Failure) bool
	// awaitRestore: also retry nodes with the certificate of another cluster.
	awaitRestore bool
	// discover, if not nil, asks a node for another one to try, and returns nil if there is none. It runs
	// in the background once all nodes have failed or stalled.
	discover func(ctx context.Context, from *node) *node
}

// outcome is the result of one attempt.
type outcome[T any] struct {
	at     int
	answer T
	err    error
}

// nodeState is the state of one node in a search.
type nodeState struct {
	inFlight bool
	failed   int // attempts
	last     error
	retryAt  time.Time
	attempt  *attempt // the last one
	held     bool     // it is connected, and waits for its turn
	silent   bool     // the monitor has reported the node during it

	fallback  bool      // see node
	begun     time.Time // of the last attempt
	connected bool      // the last attempt has got a connection
}

// attempt is the progress of one request to a node.
type attempt struct {
	turn  chan struct{} // receives when the request may be sent; capacity 1
	sent  progress.Mark
	moved progress.Mark // after it was sent
}

// tryOnce runs an attempt, and calls connected when it has a connection.
func (c *search[T]) tryOnce(ctx context.Context, n *node, a *attempt, connected func()) (T, error) {
	var sent atomic.Bool
	observed := progress.Observe(progress.Unobserved(ctx), func() {
		if !sent.Load() {
			return // a stopped process accepts connections too
		}
		a.moved.Touch()
		if c.object {
			n.objects.Touch()
		}
		progress.Report(ctx)
	})
	return c.try(observed, n, func() {
		connected()
		select {
		case <-a.turn:
			sent.Store(true)
		case <-ctx.Done():
		}
	})
}

// untilIdle returns the time until no attempt has moved bytes for idle, or was sent within fresh.
func (c *search[T]) untilIdle(state []nodeState, fresh, idle time.Duration) (left time.Duration) {
	for i, s := range state {
		if !s.inFlight || s.held || s.silent {
			continue
		}
		left = max(left, s.attempt.sent.Left(fresh), s.attempt.moved.Left(idle))
		if c.object {
			left = max(left, c.nodes[i].objects.Left(idle))
		}
	}
	return left
}

// awaitsResponse reports whether a request was sent to the node, and has not ended.
func (s nodeState) awaitsResponse() bool { return s.inFlight && s.connected && !s.held }

// available reports whether an attempt can begin.
func (s nodeState) available(now time.Time) bool { return !s.inFlight && !now.Before(s.retryAt) }

// run returns the first response or final error, and its node. After retryTimeout or the end of
// ctx, by is nil and failures contains the failure of each node.
func (c *search[T]) run(ctx context.Context) (answer T, by *node, failures []Failure, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var attempts sync.WaitGroup
	maxNodes := len(c.nodes) + maxDiscovered
	discovered := make(chan *node)
	discovering, noticeDelayed := 0, false
	askedAt := map[*node]time.Time{}
	results := make(chan outcome[T], maxNodes) // one per node, so that sending never blocks
	connected, silent := make(chan int), make(chan int)
	report := func(to chan<- int, at int) {
		select {
		case to <- at:
		case <-ctx.Done():
		}
	}
	defer func() {
		cancel()
		attempts.Wait()
		for range len(results) {
			if late := <-results; late.err == nil && c.discard != nil {
				c.discard(late.answer)
			}
		}
	}()
	giveUp := time.NewTimer(c.retryTimeout - c.spent)
	defer giveUp.Stop()
	notice := time.NewTimer(c.waitAfter)
	defer notice.Stop()
	next := time.NewTimer(0) // when to try another node
	defer next.Stop()
	// The monitor needs a connection to each node, so only a request without a sign of life starts it.
	stalled := time.NewTimer(noLimit)
	defer stalled.Stop()
	leaveMonitor := func() {}
	defer func() { leaveMonitor() }()

	state := make([]nodeState, len(c.nodes))
	for i, n := range c.nodes {
		state[i].fallback = n.fallback
	}
	newest, ending, monitored, noticed := -1, false, false, false
	var pausedUntil time.Time // after overloaded, no node receives a request before it
	favoured := -1            // the node for the next attempt, if it is available
	send := func(at int) {
		newest, state[at].held = at, false
		state[at].attempt.sent.Touch()
		select {
		case state[at].attempt.turn <- struct{}{}:
		case <-ctx.Done():
		}
		next.Reset(c.hedge)
		stalled.Reset(monitorAfter)
	}
	for {
		if ending && !anyInFlight(state) {
			return answer, nil, c.failures(state), ErrUnreachable
		}
		select {
		case <-ctx.Done():
			return answer, nil, c.failures(state), context.Cause(ctx)
		case <-giveUp.C:
			left := c.untilIdle(state, 0, bodyTimeout)
			if left > 0 && !everyFailed(state) { // if this long transfer fails, another node can repeat it
				giveUp.Reset(max(left, c.retryTimeout))
				continue
			}
			if left > 0 {
				giveUp.Reset(left)
			} else if !c.settle {
				return answer, nil, c.failures(state), ErrUnreachable
			}
			ending = true
		case <-notice.C:
			if left := c.untilIdle(state, 0, c.waitAfter); left > 0 {
				notice.Reset(left)
			} else if discovering > 0 && !noticeDelayed { // the leader may be about to respond
				noticeDelayed = true
				notice.Reset(c.hedge)
			} else if c.waiting != nil && !noticed {
				noticed = true
				c.waiting(c.failures(state))
			}
		case <-stalled.C:
			if left := c.untilIdle(state, monitorAfter, monitorAfter); left > 0 {
				stalled.Reset(left)
			} else if !monitored && slices.ContainsFunc(state, nodeState.awaitsResponse) {
				monitored, leaveMonitor = true, c.monitor.useNow()
			}
		case <-next.C:
			if left := max(c.untilIdle(state, c.hedge, c.hedge), time.Until(pausedUntil)); left > 0 {
				next.Reset(left)
				continue
			}
			if at := slices.IndexFunc(state, func(s nodeState) bool { return s.held }); at >= 0 {
				send(at)
				continue
			}
			if ending {
				continue
			}
			now := time.Now()
			at := pick(state, now)
			if favoured >= 0 && state[favoured].available(now) && !c.monitor.isSilent(c.nodes[favoured]) {
				at = favoured
			}
			favoured = -1
			if at < 0 || state[at].failed > 0 {
				for _, from := range c.dueForDiscovery(state, askedAt) {
					askedAt[from] = now
					discovering++
					attempts.Go(func() {
						select {
						case discovered <- c.discover(ctx, from):
						case <-ctx.Done():
						}
					})
				}
			}
			if at < 0 {
				next.Reset(untilRetry(state, now))
				continue
			}
			n := c.nodes[at]
			if !n.discovered && postponeFallback(state, at, now) {
				next.Reset(0)
				continue
			}
			newest = at
			state[at].begun, state[at].connected = now, false
			a := &attempt{turn: make(chan struct{}, 1)}
			state[at].inFlight, state[at].silent = true, false
			state[at].attempt = a
			next.Reset(connectHedge)
			stop := c.monitor.onSilent(n, func(error) { report(silent, at) })
			attempts.Go(func() {
				answer, err := c.tryOnce(ctx, n, a, func() { report(connected, at) })
				stop()
				results <- outcome[T]{at, answer, err}
			})
		case n := <-discovered:
			discovering--
			if n != nil && len(c.nodes) < maxNodes && !containsAddress(c.nodes, n) {
				c.nodes = append(c.nodes, n)
				state = append(state, nodeState{fallback: true})
				next.Reset(0)
			}
		case at := <-connected:
			// On a distant link, several nodes connect. Only one gets the request.
			state[at].held, state[at].connected = true, true
			if left := max(c.untilIdle(state, c.hedge, c.hedge), time.Until(pausedUntil)); left > 0 {
				next.Reset(left)
			} else {
				send(at)
			}
		case at := <-silent:
			// The attempt continues, because the node may still respond.
			awaited := at == newest || c.untilIdle(state, c.hedge, c.hedge) > 0
			state[at].silent = true
			if awaited {
				favoured = slices.Index(c.nodes, c.monitor.client.inOrder()[0])
				next.Reset(0)
			}
		case r := <-results:
			if r.err == nil {
				return r.answer, c.nodes[r.at], c.failures(state), nil
			}
			if ctx.Err() != nil { // the error may be the cause of ctx, which is no response of this node
				return answer, nil, c.failures(state), context.Cause(ctx)
			}
			awaited := r.at == newest || c.untilIdle(state, c.hedge, c.hedge) > 0
			s := &state[r.at]
			s.inFlight, s.last = false, r.err
			s.failed++
			s.retryAt = time.Now().Add(jitter(min(backoffMin<<min(s.failed-1, 10), backoffMax)))
			switch classify(r.err) {
			case final:
				return answer, c.nodes[r.at], c.failures(state), r.err
			case overloaded:
				pause, left := c.backoff.next(r.err)
				if pause >= left { // the other attempts may still succeed
					ending = true
					next.Reset(0)
					continue
				}
				pausedUntil, s.retryAt = time.Now().Add(pause), time.Time{}
				if c.backoff.staysAtNode() {
					favoured = r.at
				}
				next.Reset(pause)
				overload.Extend(ctx, pause)
				giveUp.Reset(min(pause+c.retryTimeout, left))
				notice.Reset(pause + c.waitAfter)
			default:
				if len(c.nodes) == 1 && errors.Is(r.err, errors.ErrUnsupported) { // see Options.DialController
					return answer, c.nodes[0], c.failures(state), fmt.Errorf("cannot use the controller at %s", listed(c.failures(state)))
				}
				callerGivesUp := func() bool { return c.enough != nil && c.enough(c.failures(state)) }
				if everyFailed(state) && (c.noneCanWork(state) || callerGivesUp()) {
					return answer, nil, c.failures(state), ErrUnreachable
				}
				if awaited || !anyInFlight(state) {
					next.Reset(0)
				}
			}
		}
	}
}

// pick returns the node for the next attempt: the available one with the fewest failures, the first
// in order if equal. -1 means that none is available now.
func pick(state []nodeState, now time.Time) int {
	best := -1
	for i, s := range state {
		if !s.available(now) {
			continue
		}
		if best < 0 || s.failed < state[best].failed {
			best = i
		}
	}
	return best
}

func anyInFlight(state []nodeState) bool {
	return slices.ContainsFunc(state, func(s nodeState) bool { return s.inFlight })
}

func everyFailed(state []nodeState) bool {
	return !slices.ContainsFunc(state, func(s nodeState) bool { return s.last == nil })
}

// noneCanWork reports whether a retry would fail at every node.
func (c *search[T]) noneCanWork(state []nodeState) bool {
	return !c.awaitRestore && !slices.ContainsFunc(state, func(s nodeState) bool { return !s.irrelevant() && remedyFor(s.last) == "" })
}

// untilRetry returns the time until a node is available again.
func untilRetry(state []nodeState, now time.Time) time.Duration {
	wait := answerTimeout
	for _, s := range state {
		if !s.inFlight {
			wait = min(wait, s.retryAt.Sub(now))
		}
	}
	return max(wait, time.Millisecond)
}

// jitter returns 75 to 125 % of d, so that clients do not retry at the same time.
func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}

// failures returns the nodes that have failed or have not responded yet.
func (c *search[T]) failures(state []nodeState) []Failure {
	var list []Failure
	for i, s := range state {
		switch {
		case s.irrelevant():
		case s.last != nil:
			list = append(list, Failure{c.nodes[i].base, s.last})
		case s.inFlight:
			list = append(list, Failure{c.nodes[i].base, errNotYet})
		}
	}
	return list
}
