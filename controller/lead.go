package controller

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/raftnode"
	"rcd/relay/session"
	"rcd/wire"
)

// lead runs all duties of the leader until ctx ends with the epoch. It transfers leadership if it
// returns an error.
func (c *Controller) lead(ctx context.Context, epoch raftnode.Epoch) error {
	c.term.Store(newTerm(time.Now()))
	c.hub.Reset()
	c.contacts.beginEpoch()
	c.setRole(&session.Role{Leading: true, Epoch: ctx, Generation: c.machine.View().Generation(), Term: epoch.Term})
	defer c.setRole(nil)
	defer c.saveContacts()
	defer func() { c.contacts.observeLeader(c.now(c.machine.View())) }()
	within, end := context.WithCancel(ctx)
	var duties sync.WaitGroup
	duties.Go(func() {
		c.settleLevel(within)
		c.maintainMembers(within)
	})
	duties.Go(func() { c.webhooks.Run(within, parts{c}) })
	duties.Go(func() { c.webhooks.WatchProblems(within, parts{c}) })
	defer duties.Wait()
	defer end()
	return c.monitor(ctx, epoch.Term)
}

// errUnreachable causes a transfer of leadership. The heartbeats of Raft still reach the others, so
// there would be no election, but no other controller can send requests to this one.
var errUnreachable = errors.New("a majority of the controllers cannot connect to this leader; check the firewall of this host")

// errWithheld causes one transfer of leadership, because the network of this leader may be the
// reason why many hosts are silent.
var errWithheld = fmt.Errorf("%w: too many hosts unreachable at once; not marking any as lost, and transferring leadership once in case the network of this controller is at fault", raftnode.ErrHandOver)

// errSwitched causes a transfer of leadership, because only the begin of an epoch enables or disables
// webhooks in the lease table.
var errSwitched = fmt.Errorf("%w: webhooks were enabled or disabled by a reload", raftnode.ErrHandOver)

// moveAway reports whether this epoch was the first to detect a mass silence, and another
// controller could become the leader. If one rack explains the silence, this controller is not the cause.
func (c *Controller) moveAway(term uint64) bool {
	view := c.machine.View()
	return view.FirstWithheldIn(term) && len(c.voters()) > 1 && !view.OneRackIsSilent()
}

// monitor collects evidence and proposes sweeps until ctx ends. It returns errUnreachable,
// errWithheld or errSwitched.
func (c *Controller) monitor(ctx context.Context, term uint64) error {
	last, pruned := time.Now(), time.Now()
	ticked := last
	var alarmLog alarmLogger
	var wrongClocks map[string]bool
	var timeDiffers time.Time
	defer c.alarms.clear(wire.AlarmHostClocks)
	defer c.alarms.clear(wire.AlarmDuplicateHost)
	defer c.alarms.clear(wire.AlarmHostDisk)
	defer c.alarms.clear(wire.AlarmDiskSpace)
	for clock.Tick(ctx, sweepEvery) == nil {
		now := time.Now()
		if late := now.Sub(last); late > maxTickDelay {
			// Law 4: after a pause of this process, silence during the pause proves nothing.
			c.log.Warn("this process was paused; the measurement of silence starts again", "duration", late)
			c.saveContacts()
			c.term.Load().live.Restart(now)
			c.term.Load().reports.restart(now)
		}
		c.reportStall(ctx, now.Sub(ticked))
		ticked = now
		if c.resign(now, c.voters()) {
			return errUnreachable
		}
		timeDiffers = c.correctTime(ctx, timeDiffers)
		c.sweep(ctx, now, term)
		c.markAvailable(ctx)
		c.reportDuplicates(now)
		alarmLog.log(c, now)
		if c.moveAway(term) {
			return errWithheld
		}
		if c.machine.View().SendsWebhooks() != c.webhooks.Enabled() {
			return errSwitched
		}
		if now.Sub(pruned) >= pruneEvery || c.tokensExpired() {
			pruned = now
			c.prune(ctx)
			c.recordUptime(ctx)
			wrongClocks = c.compareHostClocks(wrongClocks)
		}
		last = time.Now() // slow work of this loop is not a pause of the process
	}
	return nil
}

// resign records that this controller gives up leadership because a majority of the voters cannot
// connect to it. It returns false if they can, or if it did so less than unreachablePause ago.
func (c *Controller) resign(now time.Time, voters []string) bool {
	if now.Sub(c.resigned) < unreachablePause || c.term.Load().reports.reachable(now, voters) {
		return false
	}
	c.resigned = now
	return true
}

// sweep proposes the evidence about silent and returned agents if it would change the lease table.
// No agent is admitted during the sweep.
func (c *Controller) sweep(ctx context.Context, now time.Time, term uint64) {
	memory := c.term.Load()
	if memory.verdicts.Acquire(ctx, allVerdicts) != nil {
		return
	}
	defer memory.verdicts.Release(allVerdicts)
	contacts := c.hub.Contacts()
	memory.live.RecordSessions(contacts)
	view := c.machine.View()
	c.dropUnregistered(view, contacts)
	c.reportLowDisks(view, contacts)
	body, worth := memory.live.Evidence(now, view, contacts, term, c.hub.Ordered)
	if !worth {
		return
	}
	result, _, err := c.propose(ctx, body)
	if err != nil || result.Code != command.OK {
		c.log.Info("sweep not committed", "code", result.Code, "err", err)
	}
}

// dropUnregistered ends the sessions of agents that are not in the lease table. This happens if an
// operator removes a host while it reconnects. The agent registers again only in a new session.
func (c *Controller) dropUnregistered(view *fsm.View, contacts []session.Contact) {
	for i := range contacts {
		ct := &contacts[i]
		if ct.Attached && !view.Registered(ct.Host, ct.Instance) {
			c.log.Info("agent is no longer registered; ending its session so that it registers again", "host", ct.Host, "instance", ct.Instance)
			c.hub.Drop(ct.Host, ct.Instance)
		}
	}
}

// tokensExpired reports whether a token has expired. The uptime of the view does not advance while
// the log is idle. The entry that deletes the token advances it on every controller.
func (c *Controller) tokensExpired() bool {
	view := c.machine.View()
	return view.TokensExpired(view.UptimeMS() + c.now(view).UnixMilli() - view.NowMS())
}

// prune deletes rows beyond the limits. It stops after pruneTime, so that the leader can do its other work.
func (c *Controller) prune(ctx context.Context) {
	needed := c.machine.View().PruneNeeded() || c.tokensExpired()
	for start := time.Now(); needed; needed = c.machine.View().PruneNeeded() && time.Since(start) < pruneTime {
		result, _, err := c.propose(ctx, &command.JobPrune{Limit: pruneLimit})
		if err != nil || result.Code != command.OK {
			c.log.Info("prune not committed", "code", result.Code, "err", err)
			return
		}
	}
}

// pruneLimit limits the rows of one prune, so that it does not delay the next entry.
const pruneLimit = 1000

// epochBegin returns the first command of a term.
func (c *Controller) epochBegin(_ uint64, stamp time.Time) []byte {
	body := &command.EpochBegin{Node: c.config.NodeID, WallMS: stamp.UnixMilli(), Webhooks: c.webhooks.Enabled()}
	if offset, known := c.clocks.median(len(c.voters())); known {
		body.MedianMS = stamp.Add(offset).UnixMilli()
	}
	if generation := c.identity.Self().Generation; generation > 1 {
		body.Generation = generation
	}
	body.Failover, body.LedUntilMS = new(c.node.Failover()), c.contacts.ledUntilMS()
	// After a start, the lease table has only the level of its last snapshot.
	command.Lower(body, max(c.machine.View().FeatureLevel(), c.identity.Level()))
	encoded, err := command.Encode(command.Request{}, body)
	if err != nil {
		panic("controller: encode epoch.begin: " + err.Error())
	}
	return encoded
}

// term is the memory of a leader. Each term begins with a new one.
type term struct {
	begun       time.Time
	live        *session.Liveness
	members     reportedMembers
	reports     reports
	pending     session.PendingUpdates
	quarantines quarantines
	// verdicts excludes sweeps and admissions from each other: a sweep acquires all of it, each
	// admission acquires 1.
	verdicts *semaphore.Weighted
	// levelKnown is closed when agents can be admitted, see settleLevel.
	levelKnown chan struct{}
}

const allVerdicts = math.MaxInt64

func newTerm(now time.Time) *term {
	return &term{begun: now, live: session.NewLiveness(now), reports: reports{since: now}, verdicts: semaphore.NewWeighted(allVerdicts), levelKnown: make(chan struct{})}
}

// reports contains the time of the last report of each other controller. Each sends one every second, so
// the leader detects that the others cannot connect to it.
type reports struct {
	mu    sync.Mutex           // guards the fields below
	since time.Time            // start of the term, or end of the last pause of this process
	last  map[string]time.Time // by controller
}

// record stores the time of a report.
func (r *reports) record(node string, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[string]time.Time{}
	}
	r.last[node] = at
}

// restart starts the measurement for reachable again.
func (r *reports) restart(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since = now
}

// reachable reports whether so many other voters have sent a recent report that they are a majority
// with this one, or whether it is too early to know.
func (r *reports) reachable(now time.Time, voters []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := len(voters) / 2
	for _, id := range voters {
		if at, reported := r.last[id]; reported && now.Sub(at) < unreachableAfter {
			wanted--
		}
	}
	return wanted <= 0 || now.Sub(r.since) < unreachableAfter
}

// quarantines contains the index of the latest quarantine of a device on each host. An earlier
// proof is not valid for that device: the host may have started the job of the ended lease just
// after it had checked its processes, and the next job would share the device with it.
type quarantines struct {
	mu sync.Mutex
	at map[string]uint64 // by host; of this term only, because a proof is requested and processed in the same term
}

// record is called by the goroutine of the state machine, before the proposer gets the result.
func (q *quarantines) record(host string, index uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.at == nil {
		q.at = map[string]uint64{}
	}
	q.at[host] = max(q.at[host], index)
}

func (q *quarantines) last(host string) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.at[host]
}

// RecordHeartbeat implements api.Backend.
func (c *Controller) RecordHeartbeat(hold uint64) { c.term.Load().live.RecordClient(hold, time.Now()) }
