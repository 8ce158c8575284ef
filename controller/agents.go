package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay/session"
	"rcd/wire"
)

// agents implements the backend of the session hub.
type agents struct{ c *Controller }

var _ session.Backend = agents{}

// Role implements session.Backend.
func (a agents) Role() (session.Role, <-chan struct{}) { return a.c.role.Get() }

// Index implements session.Backend.
func (a agents) Index() uint64 { return a.c.machine.Index() }

// FeatureLevel implements session.Backend.
func (a agents) FeatureLevel() uint32 { return a.c.FeatureLevel() }

// UptimeMS implements session.Backend. The uptime of the view does not advance while the log is idle.
func (a agents) UptimeMS() int64 {
	view := a.c.machine.View()
	epoch := a.c.term.Load().begun
	return max(view.UptimeMS(), view.EpochUptimeMS()+time.Since(epoch).Milliseconds())
}

// ReconnectSpread implements session.Backend.
func (a agents) ReconnectSpread() time.Duration {
	view := a.c.machine.View()
	return session.ReconnectSpread(view.Counts().Agents, view.Settings())
}

// Controllers implements session.Backend.
func (a agents) Controllers() []wire.Controller { return a.c.controllers() }

// Admit implements session.Backend. It first verifies the leadership and waits for the index that
// the agent has seen; this blocks no other agent. Then it excludes sweeps: the hello waits for a
// sweep in progress, and no sweep runs until the session is attached.
func (a agents) Admit(ctx context.Context, hello wire.Hello) (session.Admission, error) {
	var none session.Admission
	if _, err := a.c.node.Read(ctx, raftnode.Linearizable); err != nil {
		return none, fmt.Errorf("verify leadership before reconciling %s: %w", hello.Host, err)
	}
	if err := a.c.node.WaitIndex(ctx, hello.Index); err != nil {
		return none, fmt.Errorf("reach index %d, which %s has seen: %w", hello.Index, hello.Host, err)
	}
	term := a.c.term.Load()
	select {
	case <-term.levelKnown:
	case <-ctx.Done():
		return none, fmt.Errorf("wait for the feature level of a new cluster: %w", ctx.Err())
	}
	if err := term.verdicts.Acquire(ctx, 1); err != nil {
		return none, fmt.Errorf("wait for the verdict on silent hosts: %w", err)
	}
	defer term.verdicts.Release(1)
	registration, refusal := term.live.Register(time.Now(), a.c.machine.View(), hello, a.c.hub.Attached(hello.Host))
	if refusal != nil {
		return none, refusal
	}
	if registration != nil {
		result, _, err := a.c.propose(ctx, registration)
		if err != nil {
			return none, fmt.Errorf("register %s: %w", hello.Host, err)
		}
		if result.Code != command.OK {
			return none, &session.Refusal{Code: string(result.Code), Message: result.Message}
		}
	}
	term.live.Admit(hello.Host, time.Now())
	a.c.absences.remove(hello.Host)
	a.c.copier.Attached(hello.Host)
	view := a.c.machine.View()
	return session.Admission{ClusterID: a.c.identityForAgents().ClusterID, Index: view.Index(), Facts: a.factsDigest(view, hello)}, nil
}

// reportDuplicates raises an alarm while two running agents use the same host name.
func (c *Controller) reportDuplicates(now time.Time) {
	view := c.machine.View()
	var names, hosts []string
	for _, d := range c.term.Load().live.Duplicates(now, view) {
		hosts = append(hosts, d.Host)
		names = append(names, d.Host+" from "+cmp.Or(d.Address, "an unknown address"))
	}
	if len(names) == 0 {
		c.alarms.clear(wire.AlarmDuplicateHost)
		return
	}
	c.alarms.raise(wire.AlarmDuplicateHost, c.now(view), "two running agents use the same host name", ", so one is refused ("+firstFew(names)+
		"). If that machine is a clone, stop its agent, empty its data directory, and join it under a new name", hosts...)
}

// Attached implements session.Backend. Readers of the jobs on the host may wait for it.
func (a agents) Attached(host string) { a.c.notify.jobsOn(a.c.machine.View(), host) }

// WantsProof implements session.Backend. A device whose automatic recoveries are used up waits for
// an operator, and so do all devices of a host with manual clear. Jobs that the host still reports
// must end first. The hello with a proof also has the slots and parts, with their labels.
func (a agents) WantsProof(hello wire.Hello) bool {
	view := a.c.machine.View()
	lacksDevices := session.MissingSlots(view, hello) != nil || session.MissingParts(view, hello) != nil
	return lacksDevices || (!hello.RequireManualClear && view.ProofWanted(hello.Host))
}

// Prove implements session.Backend.
func (a agents) Prove(ctx context.Context, hello wire.Hello) error {
	if body := session.MissingSlots(a.c.machine.View(), hello); body != nil {
		if _, err := a.record(ctx, body); err != nil {
			return fmt.Errorf("add the slots of %s: %w", hello.Host, err)
		}
	}
	if body := session.MissingParts(a.c.machine.View(), hello); body != nil {
		if _, err := a.record(ctx, body); err != nil {
			return fmt.Errorf("divide the GPUs of %s: %w", hello.Host, err)
		}
		return session.ErrPartsAdded
	}
	if !a.WantsProof(hello) {
		return nil
	}
	term := a.c.term.Load()
	if err := term.verdicts.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("wait for the verdict on silent hosts: %w", err)
	}
	defer term.verdicts.Release(1)
	body := session.Recovery(hello, a.c.machine.View().Agent(hello.Host), term.quarantines.last(hello.Host))
	if body == nil || !a.c.machine.View().ProofHelps(body) {
		return nil // if it is still needed, the host is asked again
	}
	result, _, err := a.c.propose(ctx, body)
	if err == nil && result.Code != command.OK {
		err = fmt.Errorf("proof of %s rejected: %s: %s", hello.Host, result.Code, result.Message)
	}
	return err
}

// Desired implements session.Backend.
func (a agents) Desired(host string, term uint64) ([]session.Desired, bool) {
	var age time.Duration
	if epoch, leading := a.c.node.Epoch(); leading {
		age = time.Since(epoch.Started)
	}
	jobs, known := session.DesiredOutlines(a.c.machine.View(), host, term, age)
	for i := range jobs {
		if start := &jobs[i].Start; start.Attempt > 0 {
			start.OutputStart = max(start.OutputStart, a.c.copier.EarlierOutput(start.Job, start.Lease))
		}
	}
	return jobs, known
}

// Directories implements session.Backend.
func (a agents) Directories(host string, term uint64) (wire.Directories, bool) {
	view := a.c.machine.View()
	if view.Term() != term {
		return wire.Directories{}, false
	}
	return session.DirectoriesOf(view, host), true
}

// Receipts implements session.Backend.
func (a agents) Receipts(host string, after uint64) []wire.Receipt {
	return session.ReceiptsOf(a.c.machine.View(), host, after)
}

// Started implements session.Backend. An agent reports all its running jobs in each new session.
// After a failover, the lease table already shows nearly all of them as running, so those reports
// need no Raft log entry.
func (a agents) Started(ctx context.Context, start *command.JobStart) error {
	if j := a.c.machine.View().Job(start.Job); j != nil && j.Lease == start.Lease && j.State == model.JobRunning {
		return nil
	}
	result, _, err := a.c.propose(ctx, start)
	if err != nil {
		return err
	}
	if session.Settled(result.Code) {
		return nil
	}
	return fmt.Errorf("start of %s rejected: %s: %s", model.JobID(start.Job), result.Code, result.Message)
}

// Finish implements session.Backend.
func (a agents) Finish(ctx context.Context, host, instance string, o model.Outcome) (uint64, bool, error) {
	if j := a.c.machine.View().Job(o.Job); j != nil && j.Lease == o.Lease && j.Attempt > 0 && o.OutputKnown && o.OutputLength == 0 {
		// Only a shim counts the output of earlier attempts, and this attempt may have had none.
		if o.OutputLength = max(j.OutputStart, a.c.copier.EarlierOutput(o.Job, o.Lease)); o.OutputLength > 0 {
			o.OutputDigest = nil
		}
		o.OutputGap = o.OutputGap || j.LostAttempt() != 0 // no shim has stated that; see endWhole
	}
	a.c.copier.AwaitAttempt(ctx, o)
	result, index, err := a.c.propose(ctx, &command.JobFinish{Outcome: o, Host: host, Instance: instance})
	if err != nil {
		return 0, false, err
	}
	if session.Settled(result.Code) {
		return index, true, nil
	}
	return 0, false, fmt.Errorf("result of %s rejected: %s: %s", model.JobID(o.Job), result.Code, result.Message)
}
