package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay/session"
	"rcd/wire"
)

// Facts implements session.Backend. It proposes only facts that differ from the rows. A removed
// device has no row; its facts arrive again when its host registers.
func (a agents) Facts(ctx context.Context, host, instance string, f wire.Facts) (uint64, error) {
	view, all := a.c.machine.View(), a.c.term.Load().pending.Has(host)
	if !view.Registered(host, instance) {
		return 0, fmt.Errorf("facts of %s: the agent is not registered", host)
	}
	index := view.Index()
	for _, body := range session.FactChanges(view, host, instance, f, all) {
		at, err := a.recordFacts(ctx, host, body)
		if err != nil {
			return 0, fmt.Errorf("facts of %s: %w", host, err)
		}
		index = at
	}
	return index, nil
}

// recordFacts is record for facts. It marks the host as pending until the outcome is known.
func (a agents) recordFacts(ctx context.Context, host string, body any) (uint64, error) {
	settle := a.c.term.Load().pending.Begin(host)
	index, err := a.record(ctx, body)
	var refusal *session.Refusal
	if err == nil || errors.As(err, &refusal) {
		settle()
	}
	if refusal != nil && refusal.Code == string(command.DeviceNotFound) {
		// A device was removed meanwhile, and the facts of the others are missing, too. The host
		// repeats them if it gets no refusal.
		err = errors.New(refusal.Message)
	}
	return index, err
}

// factsDigest returns the digest of the stored facts of a host, or nil if a pending proposal may
// change them.
func (a agents) factsDigest(view *fsm.View, hello wire.Hello) []byte {
	if a.c.term.Load().pending.Has(hello.Host) {
		return nil
	}
	return session.FactsOf(view, hello).Digest()
}

// Fault implements session.Backend.
func (a agents) Fault(ctx context.Context, host, instance string, f model.Fault) error {
	id := model.DeviceID(host, f.Device)
	body, view := &command.DeviceFault{Device: id, Instance: instance, Detail: f.Detail, VerifyFailed: f.VerifyFailed, Check: f.Check, Cause: f.Cause}, a.c.machine.View()
	command.Lower(body, view.FeatureLevel())
	// An agent repeats the faults that still hold, and sends those of a divided GPU under all its names.
	if !faultChanges(view, *body) {
		if _, err := a.c.node.Read(ctx, raftnode.Linearizable); err != nil {
			return fmt.Errorf("fault of %s: %w", id, err)
		}
		view = a.c.machine.View()
		if len(view.DevicesOfGPU(id)) == 0 {
			return &session.Refusal{Code: string(command.DeviceNotFound), Message: fmt.Sprintf("no such device %.80q; see: rc devices", id)}
		}
		if !faultChanges(view, *body) {
			return nil
		}
	}
	if _, err := a.record(ctx, body); err != nil {
		return fmt.Errorf("fault of %s: %w", id, err)
	}
	return nil
}

// faultChanges reports whether a fault would change its device or, for a divided GPU, one of the parts.
func faultChanges(view *fsm.View, fault command.DeviceFault) bool {
	for _, d := range view.DevicesOfGPU(fault.Device) {
		fault.Device = d.ID
		if view.FaultChanges(&fault) {
			return true
		}
	}
	return false
}

// Drain implements session.Backend. It proposes nothing if nothing would change, because the agent
// repeats the request to get the remaining jobs.
func (a agents) Drain(ctx context.Context, host string, d wire.HostDrain) (jobs []uint64, err error) {
	if row := a.c.machine.View().Agent(host); d.Watch && (row == nil || row.Drain == nil) {
		return nil, &session.Refusal{Code: "not_drained", Message: fmt.Sprintf("host %s is no longer drained: the drain was ended meanwhile", host)}
	}
	body := &command.HostDrain{Host: host, Off: d.Off, Reason: d.Reason, Shutdown: d.Shutdown}
	// An invalid user name is omitted, because it must not prevent the drain.
	if by := d.By + "@" + host; d.By != "" && model.CheckSubmitter(by) == nil {
		body.By = by
	}
	if d.Kill {
		body.DeadlineMS = new(int64)
	}
	if !d.Watch && a.c.machine.View().DrainChanges(body) {
		// Only commands with a caller appear in the audit log.
		if _, err := a.recordFor(ctx, command.Caller{Role: model.RoleAgent}, body); err != nil {
			return nil, fmt.Errorf("drain of %s: %w", host, err)
		}
	}
	for _, j := range a.c.machine.View().LiveJobsOn(host) {
		jobs = append(jobs, j.Number)
	}
	for _, j := range a.c.machine.View().UploadsOn(host) {
		if j.Storing() && !slices.Contains(jobs, j.Number) {
			jobs = append(jobs, j.Number)
		}
	}
	return jobs, nil
}

// record proposes a command and converts a rejection to a *session.Refusal.
func (a agents) record(ctx context.Context, body any) (uint64, error) {
	return a.recordFor(ctx, command.Caller{}, body)
}

// recordFor is like record, but attributes the command to caller.
func (a agents) recordFor(ctx context.Context, caller command.Caller, body any) (uint64, error) {
	result, index, err := a.c.proposeFor(ctx, caller, body)
	if err == nil && result.Code != command.OK {
		err = &session.Refusal{Code: string(result.Code), Message: result.Message}
	}
	return index, err
}
