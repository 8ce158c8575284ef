package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// reconcile compares the desired and the reported jobs and sends orders. It is called after the
// welcome, each heartbeat and each nudge. It does not repeat an order before resendAfter has
// passed.
func (s *controlSession) reconcile(role Role) error {
	desired, known := s.hub.backend.Desired(s.hello.Host, role.Term)
	if !known {
		return nil // an empty list would end all jobs
	}
	desired = s.hub.aligned(s.hub.together(desired), s.hello.Host)
	for _, a := range s.jobs.Due(supported(desired, s.hello.Protocol), time.Now()) {
		if a.Kind == ActAdopt {
			if a.MarkStarted {
				s.started(wire.ReportedJob{Job: a.Job, Lease: a.Lease, MasterPort: a.MasterPort, Directory: a.Directory, UsedImage: a.UsedImage, TokenHash: a.TokenHash, Prepared: a.Prepared})
			}
			continue
		}
		if a.Start != nil {
			a.Start = startForHost(a.Start, desired)
		}
		if a.Kind == ActStart {
			// Mark it before the write, because the host may receive the order as soon as the write
			// begins.
			s.hub.markOrdered(a.Job, a.Lease)
			if a.Start.Hosts > 1 && a.Start.Rank == 0 {
				start := *a.Start
				start.MasterAddress = s.address
				a.Start = &start
			}
		}
		if role.Epoch.Err() != nil {
			return nil // lead checks the epoch next
		}
		order := s.numbered(role, a.Order())
		if err := s.out.send(wire.AgentMessage{Order: &order}); err != nil {
			return err
		}
	}
	return nil
}

// killUnsupported is the kill of a job that its host would run without one of its options. The lease table
// places no job there, so this happens only if an older agent was installed since.
var killUnsupported = model.Kill{Reason: "the agent of its host is too old for an option of the job; upgrade rcd on the host", Cause: model.KillByAgent}

// supported returns the desired jobs of an agent with this protocol version. Those that it does not support
// are killed before they start. It does not change desired.
func supported(desired []Desired, protocol int) []Desired {
	old := func(d *Desired) bool { return d.Start.HostProtocol() > protocol && !d.KillRequested }
	if !slices.ContainsFunc(desired, func(d Desired) bool { return old(&d) }) {
		return desired
	}
	desired = slices.Clone(desired)
	for i := range desired {
		if d := &desired[i]; old(d) {
			d.KillRequested, d.Kill = true, killUnsupported
		}
	}
	return desired
}

// numbered sets the term and the sequence number of an order.
func (s *controlSession) numbered(role Role, order wire.Order) wire.Order {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	order.Generation, order.Term, order.Index, order.Seq = role.Generation, role.Term, s.hub.backend.Index(), s.seq
	return order
}

// orderSession requests a bytes session, or one for services, from the agent.
func (s *controlSession) orderSession(kind wire.OrderKind) error {
	select {
	case <-s.welcomed:
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
	s.mu.Lock()
	role := s.role
	s.mu.Unlock()
	order := s.numbered(role, wire.Order{Kind: kind})
	return s.out.send(wire.AgentMessage{Order: &order})
}

// orderAcked processes the response of an agent to an order.
func (s *controlSession) orderAcked(ack *wire.OrderAck) {
	if ack.Code != "" {
		s.log.Warn("agent rejected an order", "seq", ack.Seq, "code", ack.Code, "message", ack.Message)
	}
	if ack.Job == nil {
		return
	}
	if ack.Job.Phase == wire.PhaseEnded {
		s.jobs.Ended(ack.Job.Job, ack.Job.Lease, time.Now()) // the agent will send its outcome
	}
	s.jobs.AddReported(*ack.Job)
	s.wake()
}

// started proposes that a job has started, unless that is already in progress.
func (s *controlSession) started(j wire.ReportedJob) {
	s.work(workKey{kind: ActAdopt, jobKey: jobKey{j.Job, j.Lease}}, "start of "+model.JobID(j.Job), func(ctx context.Context) (none wire.AgentMessage, err error) {
		return none, s.proposeStart(ctx, j)
	})
}

func (s *controlSession) proposeStart(ctx context.Context, j wire.ReportedJob) error {
	start := &command.JobStart{
		JobRef: model.JobRef{Job: j.Job, Lease: j.Lease}, Host: s.hello.Host, Instance: s.hello.Instance, Directory: j.Directory,
		UsedImage: j.UsedImage, TokenHash: j.TokenHash, Prepared: j.Prepared,
	}
	if j.MasterPort != 0 {
		start.MasterAddress, start.MasterPort = s.address, j.MasterPort
	}
	return s.hub.backend.Started(ctx, start)
}

// startAwaited reports whether a job has succeeded while its other hosts still wait for the report of its start. A
// short job can end before that report, and any job while there is no leader.
func (s *controlSession) startAwaited(o model.Outcome) bool {
	d := s.desiredJob(jobKey{o.Job, o.Lease})
	awaited := d.State == model.JobAssigned && d.Start.Hosts > 1 && d.Start.Rank == 0
	return awaited && o.End.State(o.ExitCode) == model.JobSucceeded
}

// proveEvery is the interval of requests for a proof while a device of the host is in quarantine.
// For each proof, the agent checks all processes of the host.
const proveEvery = 10 * time.Second

// proofDue reports whether to request another hello with a proof.
func (s *controlSession) proofDue() bool {
	s.mu.Lock()
	due := s.leading && time.Since(s.proofRequested) >= proveEvery
	s.mu.Unlock()
	if !due || !s.hub.backend.WantsProof(s.hello) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proofRequested = time.Now()
	return true
}

// proof proposes the proof in a later hello.
func (s *controlSession) proof(hello wire.Hello) {
	if hello.Host != s.hello.Host || hello.Instance != s.hello.Instance {
		return // from another host or process
	}
	s.work(workKey{kind: workProof}, "proof", func(ctx context.Context) (none wire.AgentMessage, err error) {
		err = s.hub.backend.Prove(ctx, hello)
		if errors.Is(err, ErrPartsAdded) {
			s.cancel(err)
			return none, nil
		}
		return none, err
	})
}

// finish proposes the result of a job, unless that is already in progress, and acknowledges it.
func (s *controlSession) finish(o model.Outcome, masterPort uint32) {
	s.jobs.Ended(o.Job, o.Lease, time.Now())
	s.work(workKey{kind: ActReport, jobKey: jobKey{o.Job, o.Lease}}, "result of "+model.JobID(o.Job), func(ctx context.Context) (response wire.AgentMessage, err error) {
		if masterPort != 0 && s.startAwaited(o) {
			if err := s.proposeStart(ctx, wire.ReportedJob{Job: o.Job, Lease: o.Lease, MasterPort: masterPort, Directory: o.Directory, UsedImage: o.UsedImage, Prepared: o.Prepared}); err != nil {
				return response, err
			}
		}
		if !o.Warned && o.Origin == model.OriginJob {
			if o.Warned, err = s.awaitWarning(ctx, jobKey{o.Job, o.Lease}); err != nil {
				return response, err
			}
		}
		index, acked, err := s.hub.backend.Finish(ctx, s.hello.Host, s.hello.Instance, o)
		if err == nil && acked {
			s.jobs.Acked(o.Job, o.Lease)
			s.hub.forgetOrdered(o.Job, o.Lease)
			s.listDue.Store(true)
			s.wake()
			response.OutcomeAck = &wire.OutcomeAck{Job: o.Job, Lease: o.Lease, Index: index}
		}
		return response, err
	})
}

// work proposes a report of the agent, described by what, in a goroutine. ctx ends with the session
// or the epoch. It does nothing before the welcome, while work with the same key is in progress, and
// above maxWorking. In these cases and after an error, the agent or the next heartbeat causes a
// retry. Otherwise it sends the response, unless that is empty. New work with the same key is
// accepted before that, because the agent may answer at once with the next message of the same kind.
func (s *controlSession) work(key workKey, what string, propose func(ctx context.Context) (response wire.AgentMessage, err error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, busy := s.working[key]; busy || !s.leading || len(s.working) >= maxWorking {
		return
	}
	s.working[key] = struct{}{}
	epoch := s.role.Epoch
	s.wait.Go(func() {
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		defer context.AfterFunc(epoch, cancel)()
		response, err := propose(ctx)
		s.mu.Lock()
		delete(s.working, key)
		s.mu.Unlock()
		switch {
		case err != nil && ctx.Err() == nil:
			s.log.Warn("a report of the agent is not stored yet", "report", what, "err", err)
		case err == nil && response != (wire.AgentMessage{}):
			if err := s.out.send(response); err != nil {
				s.cancel(err)
			}
		}
	})
}

// Registration returns the command that registers the agent of a hello, or nil if it is registered.
// known is the row of its host, or nil. An agent on another machine is refused here, although the
// lease table would reject it, too: an agent that retries every few seconds must not fill the log.
func Registration(hello wire.Hello, known *model.Agent) (*command.AgentRegister, *Refusal) {
	switch {
	case known != nil && known.MachineID != hello.MachineID:
		return nil, &Refusal{Code: string(command.WrongMachine), Message: fmt.Sprintf(
			"the host name %q belongs to another machine; use a different host name, or remove the old host first", hello.Host)}
	case known != nil && known.Instance == hello.Instance:
		return nil, nil
	}
	return &command.AgentRegister{
		Host: hello.Host, MachineID: hello.MachineID, BootID: hello.BootID, Instance: hello.Instance,
		RequireManualClear: hello.RequireManualClear, Devices: hello.Devices, Proof: hello.Proof, Jobs: jobRefs(hello),
		Protocol: uint32(max(hello.Protocol, 0)), Faults: hello.Faults, Replaced: hello.Replaced, Slots: hello.Slots,
		Parts: hello.Parts,
	}, nil
}

// Recovery returns the command with the proof of a later hello, or nil if it proves nothing: it is
// from another process than the registered one, or from before the index quarantined, at which a
// device of the host last entered quarantine. The host may have started the job of the ended lease
// just after it had checked its processes.
func Recovery(hello wire.Hello, known *model.Agent, quarantined uint64) *command.Recover {
	empty := !hello.Proof.SurvivorsChecked && len(hello.Passed) == 0
	if empty || hello.Proof.SurvivorsFound || hello.Index < quarantined || known == nil || known.Instance != hello.Instance {
		return nil
	}
	return &command.Recover{
		Host: hello.Host, Instance: hello.Instance, Jobs: jobRefs(hello), Proof: hello.Proof,
		RequireManualClear: hello.RequireManualClear, Passed: hello.Passed,
	}
}

// Settled reports whether the lease table has a report about a job, or does not need it. Otherwise
// the agent repeats the report.
func Settled(code command.Code) bool {
	switch code {
	case command.OK, command.AlreadyEnded, command.StaleLease, command.NotFound:
		return true
	}
	return false
}

func jobRefs(hello wire.Hello) []model.JobRef {
	var refs []model.JobRef
	for _, j := range hello.Jobs {
		refs = append(refs, model.JobRef{Job: j.Job, Lease: j.Lease})
	}
	return refs
}
