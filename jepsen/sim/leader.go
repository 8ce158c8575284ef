package sim

import (
	"fmt"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	rc "rcd/relay/session"
)

const (
	tickEvery     = time.Second     // interval at which controller checks for silence
	maintainEvery = 2 * time.Second // interval at which controller compares digests and records members
	sessionDead   = 5 * time.Second // without a message
)

// epoch contains the leader duties of a node for one term, as long as the node believes that it
// leads. A deposed node continues until it notices. A node that leads again may still have an older
// epoch. The decisions are those of packages session and fsm.
type epoch struct {
	w     *World
	n     *node
	term  uint64
	began time.Duration
	wall  time.Time // its wall clock at the start; stamps are relative to it
	open  bool      // its epoch.begin is applied
	ended bool

	live     *rc.Liveness
	sessions map[string]*session // by host
	ordered  map[model.JobRef]bool
	pending  rc.PendingUpdates
	queue    *batch // the next entry, not yet appended
	inflight []*batch

	// A sweep in flight delays hellos, and a hello that is being admitted delays sweeps. Otherwise
	// a sweep could report a job as never ordered while the agent receives the order.
	verdict   bool
	admitting int
	waiting   []func()

	digests   *fsm.Comparison
	comparing bool // a checkpoint is in flight

	// For the checker.
	reported map[uint64]time.Duration // lease: the last heartbeat that contained it
	ticks    map[any]int              // see lasts
	// collected is when it has last collected evidence, and longestPause the longest time without that.
	collected, longestPause time.Duration
}

func (n *node) begin(term uint64) {
	w := n.w
	e := &epoch{
		w: w, n: n, term: term, began: w.now, wall: w.clock().Add(w.skipped + n.wall), live: rc.NewLiveness(w.clock()),
		sessions: map[string]*session{}, ordered: map[model.JobRef]bool{}, digests: fsm.NewComparison(n.id),
		reported: map[uint64]time.Duration{}, ticks: map[any]int{},
	}
	n.epoch = e
	w.epochs = append(w.epochs, e)
	body := &command.EpochBegin{Node: n.id, Webhooks: true, WallMS: e.wall.UnixMilli()}
	if !w.chance(20) { // otherwise no clock of another node is recent enough
		body.MedianMS = w.clock().Add(w.skipped + w.anyNode().wall).UnixMilli()
	}
	if w.skipped > 0 { // with an idle log
		body.LedUntilMS = w.clock().Add(w.skipped).UnixMilli()
	}
	b := e.newBatch()
	b.add(w.encode(command.Request{}, body), nil)
	n.appendBatch(b)
	e.tick()
	w.after(w.between(0, maintainEvery), e.maintain)
}

func (e *epoch) end(why string) {
	if e.ended {
		return
	}
	e.ended, e.open = true, false
	e.w.note("%s stops leading term %d: %s", e.n.id, e.term, why)
	e.w.epochs = slices.DeleteFunc(e.w.epochs, func(o *epoch) bool { return o == e })
	for _, s := range e.openSessions() {
		s.closeLeaderSide(true)
	}
	for _, b := range slices.Clone(e.inflight) {
		b.settle(nil)
	}
	e.inflight, e.waiting = nil, nil
}

func (e *epoch) openSessions() (all []*session) {
	for _, h := range e.w.hosts {
		if s := e.sessions[h.name]; s != nil {
			all = append(all, s)
		}
	}
	return all
}

func (e *epoch) newBatch() *batch {
	b := &batch{epoch: e}
	e.inflight = append(e.inflight, b)
	return b
}

// propose adds a command to the next entry of this epoch. done may be nil.
func (e *epoch) propose(body any, done func(response)) {
	command.Lower(body, e.n.m.View().FeatureLevel())
	e.proposeAs(command.Request{}, body, done)
}

func (e *epoch) proposeAs(r command.Request, body any, done func(response)) {
	if e.ended {
		if done != nil {
			e.w.after(0, func() { done(response{}) })
		}
		return
	}
	if e.queue == nil {
		e.queue = e.newBatch()
		e.w.after(e.w.between(0, 4*time.Millisecond), func() {
			if b := e.queue; b != nil && !e.ended {
				e.queue = nil
				e.n.appendBatch(b)
			}
		})
	}
	e.queue.add(e.w.encode(r, body), done)
}

// appendBatch appends an entry to the log. On a node that no longer leads, the entry is lost
// without an error. An old epoch on a node that leads again appends to the log of the new term.
func (n *node) appendBatch(b *batch) {
	e := b.epoch
	stamp := e.wall.Add(n.w.now - e.began).UnixNano()
	data, err := command.EncodeEntry(e.term, stamp, b.commands)
	if err != nil {
		n.w.fail("encode entry: %v", err)
	}
	if n.w.log.leader != n {
		n.w.count("entry of a deposed leader lost")
		return
	}
	if n.w.log.term != e.term {
		n.w.count("entry of an earlier epoch appended")
	}
	n.w.checker.proposed(e, stamp)
	n.w.log.append(logged{stamp: stamp, data: data, batch: b})
}

func (e *epoch) tick() {
	if e.ended {
		return
	}
	e.w.after(tickEvery, e.tick)
	if !e.open {
		return
	}
	for _, s := range e.openSessions() {
		if e.w.clock().Sub(s.lastContact) > sessionDead {
			s.closeLeaderSide(false)
		}
	}
	e.sweep()
	e.moveAway()
	if e.ended {
		return
	}
	e.w.checker.duties(e)
	if e.n.m.View().PruneNeeded() {
		e.propose(&command.JobPrune{Limit: 20}, nil)
	}
}

// sweep proposes a sweep if the leader has evidence about silent or returned agents. It ends the
// sessions of agents that the table does not contain: their hosts were retired at the moment at
// which they reconnected.
func (e *epoch) sweep() {
	if e.verdict || e.admitting > 0 {
		return
	}
	for _, s := range e.openSessions() {
		if !e.n.m.View().Registered(s.h.name, s.hello.Instance) && !e.w.broken(QuirkKeepUnregistered) {
			e.w.count("session of an unregistered agent ended")
			s.closeLeaderSide(true)
		}
	}
	e.longestPause = max(e.longestPause, e.w.now-max(e.collected, e.began))
	e.collected = e.w.now
	if body, worth := e.evidence(); worth {
		e.w.checker.evidence(e, body)
		e.proposeVerdict(body)
	}
}

// proposeVerdict proposes a sweep. Hellos wait until it is applied.
func (e *epoch) proposeVerdict(body *command.Sweep) {
	e.verdict = true
	e.propose(body, func(response) {
		e.verdict = false
		waiting := e.waiting
		e.waiting = nil
		for _, admit := range waiting {
			admit()
		}
	})
}

// evidence returns the sweep that the leader should propose, or false if none is needed.
func (e *epoch) evidence() (*command.Sweep, bool) {
	var contacts []rc.Contact
	for _, h := range e.w.hosts {
		for _, other := range e.w.nodes { // followers report their contacts
			if c, known := other.contacts[h.name]; known && other.up {
				e.live.RecordContact(h.name, c.Instance, c.LastContact)
			}
		}
		c, known := e.n.contacts[h.name]
		if s := e.sessions[h.name]; s != nil {
			c.Attached, c.AttachedSince = true, e.w.clock().Add(s.since-e.w.now)
			c.Instance, c.LastContact, c.Reported, c.Idle = s.hello.Instance, s.lastContact, s.jobs.Reported(), s.idle
			c.Services = s.services
		}
		if known {
			contacts = append(contacts, c)
		}
	}
	e.live.RecordSessions(contacts)
	view := e.n.m.View()
	sweep, worth := e.live.Evidence(e.w.clock(), view, contacts, e.term, func(job, lease uint64) bool {
		return e.ordered[model.JobRef{Job: job, Lease: lease}] && !e.w.broken(QuirkForgetOrders)
	})
	return e.distort(sweep, worth, contacts)
}

// moveAway transfers leadership if this epoch is the first to withhold a mass write-off, in case
// this leader is the one that cannot reach the hosts.
func (e *epoch) moveAway() {
	view := e.n.m.View()
	withheld, waits := view.Withheld()
	if !view.FirstWithheldIn(e.term) && !(waits && e.w.broken(QuirkMoveAgain)) {
		return
	}
	if e.w.log.leader != e.n || e.w.log.term != e.term {
		e.end("no longer the leader")
		return
	}
	e.w.count("leadership moved")
	if e.w.checker.movedFor == withheld.FirstTerm {
		e.w.fail("leadership moves again for the write-off that term %d withheld", withheld.FirstTerm)
	}
	e.w.checker.movedFor = withheld.FirstTerm
	e.w.log.depose(0)
	e.w.log.electSoon(e.w.between(50*time.Millisecond, time.Second))
}

func (e *epoch) react(events []command.Event) {
	for _, s := range e.openSessions() {
		if slices.ContainsFunc(events, func(ev command.Event) bool { return ev.Host == s.h.name }) {
			e.w.after(e.w.between(0, 3*time.Millisecond), s.reconcile)
		}
	}
}

// maintain records the controllers in the lease table and compares their digests, every two
// seconds.
func (e *epoch) maintain() {
	if e.ended {
		return
	}
	e.w.after(maintainEvery, e.maintain)
	if !e.open {
		return
	}
	var members []command.MemberPut
	for _, n := range e.w.nodes {
		m := command.MemberPut{ID: n.id}
		if n.up && !e.w.chance(5) { // otherwise it has not reported yet
			m.Incarnation, m.Supports, m.Build = n.id, n.knows, fmt.Sprintf("build-%d", n.knows)
		}
		members = append(members, m)
	}
	for _, body := range e.n.m.View().MemberChanges(members) {
		e.propose(body, nil)
	}
	e.compare()
}

// compare collects the digests of the controllers and proposes them when that is due.
func (e *epoch) compare() {
	index := e.digests.Begin(e.n.m, e.w.clock())
	if index == 0 || e.comparing {
		return
	}
	var voters []string
	for _, n := range e.w.nodes {
		voters = append(voters, n.id)
		if digest, known := n.m.DigestAt(index); n.up && known {
			raw := digest.Bytes()
			e.digests.Report(n.id, n.m.Index(), raw[:])
		} else if n.up {
			e.digests.Report(n.id, n.m.Index(), nil)
		}
	}
	body, _ := e.digests.Due(voters, e.w.clock())
	if body == nil {
		return
	}
	e.comparing = true
	e.propose(body, func(a response) {
		if e.comparing = false; a.known {
			e.digests.Proposed(body, a.result.Code)
		}
	})
}
