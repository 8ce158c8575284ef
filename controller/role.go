package controller

import (
	"context"
	"sync"

	"rcd/controller/api"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/raftnode"
	"rcd/relay/session"
	"rcd/wire"
)

// setRole publishes that this controller has begun an epoch, or with nil that its epoch has ended.
func (c *Controller) setRole(own *session.Role) {
	c.leading.mu.Lock()
	defer c.leading.mu.Unlock()
	c.leading.role = own
	c.publishRole()
}

// leaderChanged publishes the leader that Raft reports.
func (c *Controller) leaderChanged(l raftnode.Leader) {
	c.leading.mu.Lock()
	defer c.leading.mu.Unlock()
	c.leading.last = l
	if l.ID != "" {
		c.elections.begin(l.Term)
	}
	c.publishRole()
}

// publishRole combines both sources; leading.mu is held. It publishes only changes, because waiters
// take each change for the end of the previous state.
func (c *Controller) publishRole() {
	var role session.Role
	if own := c.leading.role; own != nil {
		role = *own
		role.Leader, role.Addr = c.config.NodeID, c.node.Address(c.config.NodeID)
	} else if l := c.leading.last; l.ID != c.config.NodeID {
		// Raft reports this controller as leader before its epoch begins and shortly after it ends.
		// In that time no leader is published.
		role.Leader, role.Addr, role.Term = l.ID, l.Addr, l.Term
	}
	if old, _ := c.role.Get(); old != role {
		c.role.Set(role)
	}
}

// Leader implements api.Backend.
func (c *Controller) Leader() api.Leader {
	role, changed := c.role.Get()
	return api.Leader{ID: role.Leader, Term: role.Term, Self: role.Leading && role.Epoch.Err() == nil, Changed: changed}
}

// controllers lists the members with the addresses for connections.
func (c *Controller) controllers() []wire.Controller {
	var all []wire.Controller
	for _, m := range c.node.Members() {
		all = append(all, wire.Controller{ID: m.ID, Addr: m.Addr, TieBreaker: m.TieBreaker})
	}
	if len(all) == 0 {
		for _, p := range c.config.Join {
			all = append(all, wire.Controller{ID: p.ID, Addr: p.Addr})
		}
	}
	return all
}

// propose encodes and proposes a command of this controller. It converts the result stale_epoch to
// ErrNotLeader, because nothing was changed and a newer epoch has begun.
func (c *Controller) propose(ctx context.Context, body any) (command.Result, uint64, error) {
	return c.proposeFor(ctx, command.Caller{}, body)
}

// proposeFor is like propose, but attributes the command to caller.
func (c *Controller) proposeFor(ctx context.Context, caller command.Caller, body any) (command.Result, uint64, error) {
	command.Lower(body, c.machine.View().FeatureLevel())
	encoded, err := command.Command{Caller: caller, Body: body}.Encode()
	if err != nil {
		return command.Result{}, 0, err
	}
	result, index, err := c.proposeSupported(ctx, encoded)
	if err == nil && result.Code == command.StaleEpoch {
		err = raftnode.ErrNotLeader
	}
	return result, index, err
}

// notifier wakes goroutines that wait for a change of a job. They then read the lease table again.
type notifier struct {
	mu   sync.Mutex
	jobs map[uint64]map[chan struct{}]*output
}

// watch returns a channel that receives after events of the job of a reader, and the function that
// ends the watch. If the reader is slow, one value stands for several events.
func (n *notifier) watch(reader *output) (<-chan struct{}, func()) {
	job := reader.job
	ch := make(chan struct{}, 1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.jobs[job] == nil {
		n.jobs[job] = map[chan struct{}]*output{}
	}
	n.jobs[job][ch] = reader
	return ch, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.jobs[job], ch)
		if len(n.jobs[job]) == 0 {
			delete(n.jobs, job)
		}
	}
}

// furthest returns the highest offset up to a limit that a reader of a job has reached, or 0.
func (n *notifier) furthest(job uint64, limit int64) (offset int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, reader := range n.jobs[job] {
		if at := max(reader.from, reader.conduit.Taken()); at <= limit {
			offset = max(offset, at)
		}
	}
	return offset
}

// events is called by the goroutine of the state machine and never blocks.
func (n *notifier) events(events []command.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range events {
		if e.Job != 0 {
			n.wake(n.jobs[e.Job])
		}
	}
}

// jobsOn wakes the waiters of the jobs on a host that has returned, also of ended ones. That causes no
// event.
func (n *notifier) jobsOn(view *fsm.View, host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for job, waiters := range n.jobs {
		if row := view.Job(job); row != nil && row.Host == host {
			n.wake(waiters)
		}
	}
}

// all wakes all waiters, because a restore causes no events.
func (n *notifier) all() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, waiters := range n.jobs {
		n.wake(waiters)
	}
}

func (n *notifier) wake(waiters map[chan struct{}]*output) {
	for ch := range waiters {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}
