package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/agent/config"
	"rcd/agent/facts"
	"rcd/agent/orders"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/agent/shim"
	"rcd/agent/state"
	"rcd/model"
	"rcd/relay"
	"rcd/relay/session"
	"rcd/wire"
)

var _ session.Handler = (*agent)(nil)

const reasonRecordLost = "record lost: the job started but its outcome is unknown; submit it again"

// Order implements session.Handler. It responds immediately; a job is started in the background.
func (a *agent) Order(_ context.Context, o wire.Order) wire.OrderAck {
	arrived := time.Now()
	a.proofs.orders.Add(1)
	k := key{o.Job, o.Lease}
	j, err := a.findOrdered(k)
	known := j != nil
	if !known {
		j = a.newJob(k, nil)
		if o.Start != nil {
			j.kind, j.devices, j.hold, j.limitS = o.Start.Kind, orders.NamesOf(o.Start.Devices), o.Start.Hold, o.Start.MaxRuntimeS
		}
	}
	switch {
	case err != nil && o.Kind == wire.OrderStart && o.Start != nil:
		a.recordEnd(j, a.notStored(j, err), true)
		return a.ackOf(j)
	case err != nil:
		return wire.OrderAck{Code: wire.OrderFailed, Message: err.Error()}
	}
	if o.RanMS != 0 {
		a.backdate(j, arrived.Add(-time.Duration(o.RanMS)*time.Millisecond))
	}
	// Orders arrive one at a time, so between the decision and its execution other jobs can only end.
	switch d := a.decide(o, j, known); d.Action {
	case orders.Reject:
		return wire.OrderAck{Code: d.Code, Message: d.Message}
	case orders.Report: // the link reports an outcome again
		a.passStart(j, o)
	case orders.Kill:
		a.mu.Lock()
		a.kill(j, d.Kill)
		a.mu.Unlock()
	case orders.Extend:
		a.extend(j, o.MaxRuntimeS)
	case orders.Start:
		if !a.accept(j, *o.Start) {
			return wire.OrderAck{Code: wire.OrderFailed, Message: "the agent is stopping"}
		}
	case orders.RecordKilled:
		if _, err := a.raise(j); err != nil {
			return wire.OrderAck{Code: wire.OrderFailed, Message: err.Error()}
		}
		a.at(atKillFenced)
		a.recordEnd(j, a.killedOutcome(j, d.Kill), false)
	case orders.RecordLost:
		o := lostRecord("")
		if d.Device != "" {
			addFaults(&o, undeclared(d.Device))
		}
		a.recordEnd(j, o, false)
	case orders.RecordNoDevice:
		a.recordEnd(j, startFailed(fmt.Errorf("device %s is not declared on this host; declare it in the agent's configuration", d.Device), model.OriginDevice), false)
	}
	return a.ackOf(j)
}

// decide returns what to do with an order for a job. known: the job was here before the order.
func (a *agent) decide(o wire.Order, j *job, known bool) orders.Decision {
	devices := slices.Concat(a.deviceNames(), a.partsFor(o.Start), a.slotsFor(o.Start))
	a.mu.Lock()
	defer a.mu.Unlock()
	host := orders.Host{Name: a.config.Host, Devices: devices, Fence: a.state.Fence(), Card: a.gpus.Card}
	if known {
		host.Job = new(j.ordersView())
	}
	for _, other := range a.jobs {
		if other != j {
			host.Others = append(host.Others, other.ordersView())
		}
	}
	return orders.Decide(o, host)
}

// accept starts a job in the background, unless the agent is stopping.
func (a *agent) accept(j *job, start wire.StartJob) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ctx.Err() != nil {
		return false
	}
	j.ordered, j.filesOf, j.unpacking = time.Now(), filesJob(&start), makesDirectory(&start)
	j.heldAfter = start.HeldAfter
	a.jobs[j.key] = j
	a.notify()
	a.wait.Go(func() { a.run(j, &start) })
	return true
}

// recordEnd records the outcome of a job that does not start.
func (a *agent) recordEnd(j *job, o model.Outcome, stored bool) {
	a.mu.Lock()
	a.jobs[j.key] = j
	a.mu.Unlock()
	a.record(j, o, stored)
}

// ackOf returns the response to an order with the state of its job.
func (a *agent) ackOf(j *job) wire.OrderAck {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := j.report()
	return wire.OrderAck{Job: &r}
}

// findOrdered returns the job with a key, or nil. If the outcome of the job was acked before, it is
// reported again, because the leader that sent the order does not have it. The error wraps
// proc.ErrNoResponse if the data directory does not respond.
func (a *agent) findOrdered(k key) (*job, error) {
	a.mu.Lock()
	j := a.jobs[k]
	a.mu.Unlock()
	if j != nil {
		return j, nil
	}
	err := proc.Respond("data directory "+a.config.DataDir, script.FileTimeout, a.ctx.Done(), func() error {
		_, err := os.Stat(filepath.Join(a.config.DataDir, jobsDir))
		if errors.Is(err, os.ErrNotExist) {
			return nil // it is created again
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return a.recall(k), nil
}

// undeclared returns the fault of a device that the host no longer declares and that a job with a lost
// record may still use.
func undeclared(device string) model.Fault {
	return model.Fault{Detail: "a job with a lost record may still run on " + device + ", which its host no longer declares; check the host, then return the device with rc clear"}
}

// lostRecord returns the outcome of a lease that has begun and whose record is missing. detail is
// the error if the record exists but is unreadable; then the device waits for an operator.
func lostRecord(detail string) model.Outcome {
	o := model.Outcome{End: model.EndSupervisorDied, Reason: reasonRecordLost, Origin: model.OriginAgent}
	if detail != "" {
		o.Reason, o.Origin = "record lost: "+detail+"; then return the device with rc clear", model.OriginHost
		addFaults(&o, model.Fault{Detail: "the job's record cannot be read, so its processes are unknown: " + detail})
	}
	return o
}

// recall loads the record of an acked job again; nil if there is no such record.
func (a *agent) recall(k key) *job {
	dir := a.dirOf(k)
	mark := filepath.Join(dir, ackedFile)
	if _, err := os.Stat(mark); err != nil {
		return nil
	}
	j, err := a.load(k, true)
	if err != nil || j == nil || j.outcome == nil {
		a.log.Warn("cannot read the record of an acked job", "job", k.job, "lease", k.lease, "err", err)
		return nil
	}
	// The outcome was reported before, so later agents must report the same one.
	if err := state.WriteOutcome(dir, *j.outcome); err != nil {
		a.log.Warn("failed to store the outcome of an acked job", "job", k.job, "err", err)
		return nil
	}
	if err := os.Remove(mark); err != nil {
		a.log.Warn("failed to remove the ack of a job", "job", k.job, "err", err)
	}
	a.at(atRecalled)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.jobs[k] = j
	a.notify()
	return j
}

// Hello implements session.Handler.
func (a *agent) Hello() wire.Hello {
	jobs := a.Jobs()
	hello := wire.Hello{
		MachineID: a.machineID, BootID: a.bootID, Jobs: jobs, Proof: a.proof(),
		RequireManualClear: a.config.RequireManualClear, Version: a.deps.Version, Address: a.config.Address,
		Replaced: a.gpus.Replaced(),
	}
	passed := a.passedChecks() // before the faults, so that one that is found in between counts
	hello.Faults = a.Faults()
	hello.Passed = withoutPending(passed, hello.Faults)
	room := 256 << 10 // max. bytes of detected labels in a hello, which is one message and one log entry
	specOf := func(name string, d config.Device, declared map[string]string) model.DeviceSpec {
		detected := a.facts.Detected(name)
		for _, l := range detected {
			room -= len(l.Key) + len(l.Value) + 8
		}
		if room < 0 {
			detected = nil // sent later as facts, in separate messages
		}
		return model.DeviceSpec{
			Name: name, MaxRuntimeS: int64(d.MaxRuntime.Seconds()), Declared: facts.List(declared), Detected: detected,
			KeepDetected: detected == nil, Begun: a.state.Begun(name),
		}
	}
	for _, d := range a.config.Devices {
		whole := specOf(d.Name, d, a.config.LabelsOf(d))
		whole.FormerParts = a.formerParts(d.Name)
		hello.Devices = append(hello.Devices, whole)
		for _, part := range a.gpus.Parts(d.Name) {
			hello.Parts = append(hello.Parts, specOf(part, d, a.config.PartLabelsOf(d)))
		}
	}
	hello.Slots = a.slotSpecs(room)
	return hello
}

// Facts implements session.Handler.
func (a *agent) Facts() wire.Facts {
	f := a.facts.Facts()
	f.Labels = append(f.Labels, a.slotLabels()...)
	return f
}

// Controllers implements session.Handler.
func (a *agent) Controllers(list []wire.Controller) {
	if err := a.state.UpdateCluster(true, func(c *state.Cluster) { c.Controllers = slices.Clone(list) }); err != nil {
		a.log.Warn("failed to store the list of controllers", "err", err)
	}
}

// Welcomed implements session.Handler.
func (a *agent) Welcomed(w wire.Welcome) {
	if a.state.Cluster().ClusterID == w.ClusterID {
		return
	}
	if err := a.state.UpdateCluster(true, func(c *state.Cluster) { c.ClusterID = w.ClusterID }); err != nil {
		a.log.Warn("failed to store the cluster ID", "err", err)
	}
}

// Seen implements session.Handler. A change of only the index is written with the next term: a lost
// index only delays the first contact with a new leader.
func (a *agent) Seen(generation, term, index uint64) error {
	a.leaderContact.Store(time.Now().UnixNano())
	facts := a.state.Cluster()
	durable := facts.Generation != generation || facts.Term != term
	if durable {
		a.at(atTermSeen)
	}
	return a.state.UpdateCluster(durable, func(c *state.Cluster) { c.Generation, c.Term, c.Index = generation, term, index })
}

// outcomeOf returns the outcome of a job that its shim has ended.
func (a *agent) outcomeOf(j *job, h *shim.Handle) model.Outcome {
	result, err := h.Result()
	if err != nil {
		a.log.Error("cannot read the result of a job; check the host, then return the device with rc clear", "job", j.job, "lease", j.lease, "err", err)
		return lostRecord(err.Error())
	}
	if result.WithHold {
		result.Origin = a.originOfHoldEnd(j)
	}
	return result.Outcome
}

// ServeStream implements session.Handler. It sends the output of a job from the requested offset.
func (a *agent) ServeStream(ctx context.Context, conn net.Conn) {
	offset, open, err := relay.ReadOpen(conn)
	if err != nil {
		a.log.Debug("failed to open a byte stream", "err", err)
		return
	}
	if open.Volumes != nil {
		a.serveVolumes(ctx, conn, *open.Volumes)
		return
	}
	if open.Page {
		a.servePage(ctx, conn)
		return
	}
	if open.Unfetched != nil {
		a.serveUnfetched(ctx, conn, *open.Unfetched)
		return
	}
	if open.Deletions != nil {
		a.deleteResults(conn, open.Deletions.List)
		return
	}
	number, ok := model.ParseJobID(open.Job)
	if !ok {
		_ = relay.Refuse(conn, wire.StreamError{Code: "bad_request", Message: "the request has no valid job ID; send an ID like j-7"}) // the client may have disconnected
		return
	}
	if open.GPUHistory != 0 {
		a.sendGPUHistory(conn, key{number, open.GPUHistory})
		return
	}
	if open.ResultsOf != 0 {
		a.sendResultsSize(ctx, conn, open.ResultsOf)
		return
	}
	if open.Fetched != nil {
		_ = conn.Close() // first, so that rc does not wait while the directory is listed
		a.transfer.Fetched(open.Fetched.Directory)
		a.files.MarkFetched(a.ctx, *open.Fetched)
		return
	}
	if open.Delete != nil {
		a.deleteResults(conn, []wire.DeleteOrder{*open.Delete})
		return
	}
	if open.Served != nil {
		a.transfer.Serve(ctx, conn, *open.Served)
		return
	}
	if open.Fetch {
		a.sendFetch(conn, number)
		return
	}
	if open.GPUs {
		a.sendGPUs(ctx, conn, number)
		return
	}
	a.streams.Serve(ctx, conn, number, offset, open)
}
