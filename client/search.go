package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/net/overload"
	"rcd/internal/net/progress"
)

// After these delays without a response, a request is also sent to the next controller ("hedging").
// This is safe for writes, because their request IDs prevent duplicates.
const (
	// connectHedge is how long to wait for a connection before also trying the next controller. An
	// address that drops packets must delay a call by less than 300 ms, and most networks connect
	// in a tenth of this time.
	connectHedge = 200 * time.Millisecond
	// readHedge is how long a read may go without progress after connecting, before the next
	// controller is also tried. Connecting proves little, because a suspended process still accepts
	// connections.
	readHedge = time.Second
	// writeHedge is like readHedge, but for writes. It is longer because a write has to wait for a
	// leader, and extra requests would add load during an election.
	writeHedge = 2 * time.Second
)

// These timeouts apply to one attempt to send a request to one controller. Each is measured from
// the attempt's most recent progress.
const (
	connectTimeout = 3 * time.Second
	// answerTimeout allows for the 5 s that a node may wait for a leader before it responds.
	answerTimeout = 6 * time.Second
	// bodyTimeout is the maximum time between two parts of a response.
	bodyTimeout = 5 * time.Second
)

// The delay before a retry at the same node doubles from backoffMin to backoffMax.
const (
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second
)

// class classifies the error of a failed attempt by what the search should do next.
type class int

const (
	final      class = iota // return the error: all nodes would respond the same
	nextNode                // try the next node
	overloaded              // pause, then retry
)

// search sends one request to a list of nodes (controller addresses) until one responds. All
// attempts have ended when run returns.
type search[T any] struct {
	nodes        []*node
	monitor      *monitor      // reports unreachable nodes, so that the next is tried at once; may be nil
	hedge        time.Duration // how long a connected attempt may stall before the next one starts
	retryTimeout time.Duration
	spent        time.Duration // the part of retryTimeout that has passed before the search
	// backoff paces the retries after overloaded responses. Each such response restarts
	// retryTimeout.
	backoff backoff
	// object is set if the request transfers one piece of a project or of a job's results. Progress
	// on any other such piece at the same controller then counts as progress of this request,
	// because on a slow network, one of several parallel connections can stall for seconds.
	object bool

	// try makes one attempt: it connects to the controller n, calls connected, and then sends the
	// request. connected blocks while an attempt at another controller is making progress, so that
	// the request is not sent twice needlessly. try must return soon after its context ends.
	try func(ctx context.Context, n *node, connected func()) (T, error)
	// discard, if not nil, releases a successful response that lost the race to another attempt.
	discard func(T)
	// waiting, if not nil, is called once if no node has responded after waitAfter.
	waiting   func(failures []Failure)
	waitAfter time.Duration

	// settle makes the search wait for in-flight attempts after retryTimeout, because canceling a
	// write would leave its outcome unknown. answerTimeout limits each attempt.
	settle bool
	// enough, if not nil, reports whether to stop retrying. It is called after each failure once
	// all nodes have failed.
	enough func(failures []Failure) bool
	// awaitRestore makes the search keep retrying controllers whose certificate is from an
	// unexpected CA. A cluster that was rebuilt after a total loss has such a certificate until its
	// backup is restored.
	awaitRestore bool
	// discover, if not nil, asks the given controller for the leader's address, and returns it as
	// one more node to try, or nil. It runs in the background once all nodes have failed or
	// stalled.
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
	failed   int // number of failed attempts
	last     error
	retryAt  time.Time
	attempt  *attempt // the latest attempt
	held     bool     // the attempt has connected, but may not send its request yet
	silent   bool     // the node was reported as unreachable during the attempt

	fallback  bool      // the address is not configured: it is loopback or a discovered leader
	begun     time.Time // when the latest attempt started
	connected bool      // the latest attempt got a connection
}

// attempt is the progress of one request to a node.
type attempt struct {
	turn  chan struct{} // receives when the request may be sent; capacity 1
	sent  progress.Mark
	moved progress.Mark // the latest progress since the request was sent
}

// tryOnce makes one attempt at the controller n, and records its progress in a. Once it has a
// connection, it calls connected, and waits for permission on a.turn before sending the request.
func (c *search[T]) tryOnce(ctx context.Context, n *node, a *attempt, connected func()) (T, error) {
	var sent atomic.Bool
	observed := progress.Observe(progress.Unobserved(ctx), func() {
		if !sent.Load() {
			return // connecting is not progress: a suspended process accepts connections too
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

// untilIdle returns how much longer at least one attempt counts as active, or 0 if none does. The
// two durations say how long an attempt stays active: fresh applies after it sends its request, and
// idle after each sign of progress. Attempts that are waiting for permission to send, or whose
// controller was reported as unreachable, are ignored.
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

// available reports whether a new attempt at this node can begin: none is in flight, and the pause
// after the last failure is over.
func (s nodeState) available(now time.Time) bool { return !s.inFlight && !now.Before(s.retryAt) }

// run returns the first response or final error, along with the node that it came from. If
// retryTimeout passes or ctx ends first, by is nil and failures lists each node's failure.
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
	// Detecting unreachable controllers (c.monitor) needs a connection to each of them, so start
	// doing that only when a request stalls.
	stalled := time.NewTimer(noLimit)
	defer stalled.Stop()
	leaveMonitor := func() {}
	defer func() { leaveMonitor() }()

	state := make([]nodeState, len(c.nodes))
	for i, n := range c.nodes {
		state[i].fallback = n.fallback
	}
	newest, ending, monitored, noticed := -1, false, false, false
	var pausedUntil time.Time // after an overloaded response, no request is sent until this time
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
			// An attempt is still making progress, and not every node has failed. Extend the
			// deadline, so that a long transfer can be repeated at another node if it breaks.
			if left > 0 && !everyFailed(state) {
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
			} else if discovering > 0 && !noticeDelayed {
				// The client is still asking for the leader's address, and the leader may respond
				// soon. Postpone the "waiting" notice once.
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
			// With high latency, several nodes may connect before any responds. Send the request to
			// only one of them at a time.
			state[at].held, state[at].connected = true, true
			if left := max(c.untilIdle(state, c.hedge, c.hedge), time.Until(pausedUntil)); left > 0 {
				next.Reset(left)
			} else {
				send(at)
			}
		case at := <-silent:
			// The node was reported as unreachable. Try another one, but do not cancel this
			// attempt, because the report may be wrong.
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
			if ctx.Err() != nil { // the error may come from ctx rather than from the node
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
				if pause >= left { // no time for a retry, but attempts in flight may still succeed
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

// pick returns the index of the available node with the fewest failures, preferring earlier nodes
// in a tie. It returns -1 if no node is available.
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

// noneCanWork reports whether every node has failed in a way that retrying cannot fix, such as an
// untrusted certificate.
func (c *search[T]) noneCanWork(state []nodeState) bool {
	return !slices.ContainsFunc(state, func(s nodeState) bool {
		if s.irrelevant() || isTooOld(s.last) {
			return false
		}
		return c.awaitRestore || remedyFor(s.last) == ""
	})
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
