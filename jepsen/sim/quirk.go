package sim

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	rc "rcd/relay/session"
	"rcd/wire"
)

// Quirk is a deliberate fault in a simulated part, or simulates a fault in the state machine. Each
// quirk must make some seed fail, which proves that the checker detects it.
type Quirk string

// The quirks of the simulated parts.
const (
	QuirkNoFence           Quirk = "hosts start any lease, even an old one"
	QuirkForgetOutcome     Quirk = "hosts delete an outcome once it is sent, before the ack"
	QuirkAdmitInVerdict    Quirk = "a hello does not wait for a sweep in flight"
	QuirkAttachUnseen      Quirk = "a sweep ignores that a host was admitted and is not attached yet"
	QuirkOrderAhead        Quirk = "a deposed leader that has not noticed it orders jobs that a later term placed"
	QuirkForgetOrders      Quirk = "a leader does not record which orders it has sent"
	QuirkJudgeOnce         Quirk = "a leader reports the silence of a host only until its devices are unknown, and until it is written off"
	QuirkReportAbsent      Quirk = "a leader reports an agent as returned while a device that the host no longer declares is unknown"
	QuirkFalseProof        Quirk = "hosts report that no process is left without checking"
	QuirkNoRestSweep       Quirk = "a leader without evidence proposes no sweep, even when the pause of a suspect device is over"
	QuirkMoveAgain         Quirk = "leadership moves in every epoch while a write-off is withheld"
	QuirkForgetFacts       Quirk = "hosts treat facts as acked once they are sent"
	QuirkTrustOldAcks      Quirk = "hosts assume that the table has what was acked last, although they have sent other facts since"
	QuirkAckRejected       Quirk = "leaders ack facts that were rejected as a whole because a device had just been retired"
	QuirkIgnorePending     Quirk = "leaders compare facts with rows that a proposal in flight may still change"
	QuirkKeepUnregistered  Quirk = "leaders keep sessions of agents that are not registered"
	QuirkRepeatWithheld    Quirk = "leaders report a withheld write-off again and again"
	QuirkProveAhead        Quirk = "hosts send a proof while orders wait for the disk"
	QuirkOldProof          Quirk = "leaders accept a proof that they requested before the latest quarantine of the host"
	QuirkStartLate         Quirk = "hosts start jobs however long the order has waited for the disk"
	QuirkNoExtend          Quirk = "leaders send no orders to extend jobs"
	QuirkNoWatchdog        Quirk = "hosts let processes run past their limits"
	QuirkIgnoreClients     Quirk = "leaders do not report silent clients of holds"
	QuirkFalseIdle         Quirk = "hosts report GPUs as idle that are in use"
	QuirkReportEarly       Quirk = "hosts report the end of a stopped job at its signal"
	QuirkStopAnyAttempt    Quirk = "hosts apply a late stop to the next attempt"
	QuirkReuseOlder        Quirk = "hosts start a job in the directory of any earlier attempt"
	QuirkUploadOnce        Quirk = "hosts do not try a failed upload again"
	QuirkKeepOnlyActive    Quirk = "leaders list only the directories of jobs that have devices"
	QuirkFetchNoRest       Quirk = "hosts fetch only the paths of results"
	QuirkReleasePaths      Quirk = "hosts delete a whole directory when its paths of results are stored"
	QuirkReleaseUnrecorded Quirk = "leaders let hosts delete stored results without an entry"
	QuirkSupersedeAll      Quirk = "leaders list the directory of each earlier attempt as superseded"
	QuirkAlwaysFallback    Quirk = "leaders list a fallback as such while the host of the next attempt is silent"
	QuirkKeepNoSources     Quirk = "leaders do not list the directories that finished jobs serve"
	QuirkSaveNoRest        Quirk = "leaders do not ask for the rest of a save"
	// The checker does not compare the damaged copy, so only checkpoints can detect it.
	QuirkDamagedCopy Quirk = "one controller applies a submission with another submitter"
)

// The quirks of the state machine: it applies something other than the entry.
const (
	QuirkMachineNoGuard       Quirk = "no mass write-off is withheld"
	QuirkMachineFlaps         Quirk = "devices return automatically without a limit"
	QuirkMachineNoManual      Quirk = "hosts that disable the automatic return of devices are ignored"
	QuirkMachineNoFault       Quirk = "reported faults have no effect"
	QuirkMachineNoRequests    Quirk = "request IDs are not stored"
	QuirkMachineClamps        Quirk = "a runtime above the ceiling is reduced to it instead of rejected"
	QuirkMachineAging         Quirk = "the queue always uses the default aging"
	QuirkMachineReverses      Quirk = "priorities are inverted"
	QuirkMachineRaises        Quirk = "every controller is recorded as supporting every feature level"
	QuirkMachineLeaks         Quirk = "a rejected extension changes something"
	QuirkMachineShortHoldoff  Quirk = "the holdoff always has its minimum"
	QuirkMachineReturns       Quirk = "a sweep reports every silent host as returned"
	QuirkMachineClears        Quirk = "a registration also ends quarantines for faults"
	QuirkMachineRetires       Quirk = "a registration retires idle devices of its host"
	QuirkMachineImpatient     Quirk = "idle jobs end although no job waits for their devices"
	QuirkMachineNoParents     Quirk = "jobs do not wait for their parents"
	QuirkMachineAnyResult     Quirk = "jobs start after any result of their parents"
	QuirkMachineOnlySuccess   Quirk = "jobs start only after the success of their parents"
	QuirkMachineAllAtOnce     Quirk = "arrays run all their jobs at once"
	QuirkMachineNoMaxFails    Quirk = "arrays continue after any number of failures"
	QuirkMachineKillsFirst    Quirk = "the kill of an array ends only its first job"
	QuirkMachineNoTurns       Quirk = "the last starts of users are forgotten"
	QuirkMachineSwapsAxes     Quirk = "the first axis of an array varies fastest"
	QuirkMachineHasty         Quirk = "jobs are preempted without a minimum runtime"
	QuirkMachineAlwaysWarned  Quirk = "every victim counts as signalled"
	QuirkMachineNeverWarned   Quirk = "no job counts as signalled"
	QuirkMachineLastRank      Quirk = "a rank does not count as signalled if another one has finished"
	QuirkMachineInPlace       Quirk = "every requeued job keeps its place"
	QuirkMachineKeepsLong     Quirk = "devices are kept regardless of the setting"
	QuirkMachineNoTakeover    Quirk = "a repeated job queues although its devices are kept"
	QuirkMachineNoSources     Quirk = "jobs wait for their sources, and do not get their results"
	QuirkMachineNoNotes       Quirk = "every attempt counts as started in the directory of the last one"
	QuirkMachineNoBinding     Quirk = "a failed upload releases its job"
	QuirkMachineAnyVersion    Quirk = "the results of any attempt count as those of the last one"
	QuirkMachineNoRefusals    Quirk = "a refusal counts as any other failure of a host"
	QuirkMachineDropsSaves    Quirk = "the version of rc save is not recorded"
	QuirkMachineNoRetryWait   Quirk = "a job is retried as soon as its host is written off"
	QuirkMachineAlwaysRetries Quirk = "each job that can be stopped has retries"
	QuirkMachineRestFails     Quirk = "a save fails with its rest"
	QuirkMachineRestDrops     Quirk = "a rest that is left out counts as empty"
	QuirkMachineNoWait        Quirk = "jobs do not wait for the files of a silent host"
	QuirkMachineNoFetchFault  Quirk = "a failed fetch counts as any other failure of a host"
	QuirkMachineAllMembers    Quirk = "every user is a member of each group"
	QuirkMachineAllGuests     Quirk = "every group has guests"
	QuirkMachineOneMore       Quirk = "a hard limit allows one device more"
	QuirkMachineOneLess       Quirk = "a hard limit allows one device less"
	QuirkMachineDropsMax      Quirk = "a soft quota removes the hard limit"
)

func (w *World) broken(q Quirk) bool { return w.options.Quirk == q }

// distort returns the evidence of a leader as changed by a quirk.
func (e *epoch) distort(sweep *command.Sweep, worth bool, contacts []rc.Contact) (*command.Sweep, bool) {
	view := e.n.m.View()
	switch e.w.options.Quirk {
	case QuirkIgnoreClients:
		sweep.Sessions = nil
	case QuirkNoRestSweep:
		worth = len(sweep.Silent)+len(sweep.Contacts)+len(sweep.Missing)+len(sweep.Sessions) > 0
	case QuirkJudgeOnce:
		sweep.Silent = slices.DeleteFunc(sweep.Silent, func(s command.AgentSilence) bool {
			available := slices.ContainsFunc(view.DevicesOn(s.Host), func(d *model.Device) bool {
				return d.State == model.DeviceReady || d.State == model.DeviceBusy
			})
			return !available && (view.Agent(s.Host).WrittenOff || s.SilenceMS < view.Settings().WriteOffAfterMS)
		})
		worth = len(sweep.Silent)+len(sweep.Contacts)+len(sweep.Missing) > 0
	case QuirkRepeatWithheld:
		for _, a := range view.Agents() {
			if a.Silent && view.StillWithheld(e.term) {
				ms := min((e.w.now - e.began).Milliseconds(), view.Settings().WriteOffAfterMS)
				sweep.Silent, worth = append(sweep.Silent, command.AgentSilence{Host: a.Host, Instance: a.Instance, SilenceMS: ms, DetachedMS: ms}), true
			}
		}
	case QuirkReportAbsent:
		for _, c := range contacts {
			absent := slices.ContainsFunc(view.DevicesOn(c.Host), func(d *model.Device) bool { return d.Absent })
			if c.Attached && absent {
				sweep.Contacts, worth = append(sweep.Contacts, command.AgentContact{Host: c.Host, Instance: c.Instance}), true
			}
		}
	}
	return sweep, worth
}

// distortOld changes what a list says about saves, and about the directories of attempts that have ended.
func (s *session) distortOld(list *wire.Directories) {
	if s.w.options.Quirk == "" {
		return
	}
	if s.w.broken(QuirkSaveNoRest) {
		list.Uploads = slices.DeleteFunc(list.Uploads, func(u wire.Upload) bool { return u.Request != 0 && u.Part == model.PartRest })
	}
	for _, d := range filter(s.h.directories, func(d *directory) bool { return d.last != nil && d.last.ended }) {
		j, old := s.e.n.m.View().Job(d.last.Job), model.OldDirectory{Number: d.number, Lease: d.last.Lease}
		switch {
		case j == nil || j.Work == nil:
		case s.w.broken(QuirkSupersedeAll) && j.Work.Run.Lease > old.Lease:
			list.Superseded = append(list.Superseded, old)
		case s.w.broken(QuirkAlwaysFallback) && j.Work.Fallback != nil && j.Work.Fallback.Lease == old.Lease:
			list.Fallbacks = append(list.Fallbacks, old)
		case s.w.broken(QuirkKeepNoSources) && j.State.Terminal() && !j.Storing():
			list.Keep = slices.DeleteFunc(list.Keep, func(n uint64) bool { return n == d.number })
		}
	}
}

// mutated returns the bytes that a node applies for an entry, and where the results of the original
// commands begin. They differ from the entry only if a quirk simulates a faulty state machine.
func (n *node) mutated(e logged) (data []byte, first, count int) {
	count = len(e.batch.commands)
	if n.w.options.Quirk == "" {
		return e.data, 0, count
	}
	var before, own, after [][]byte
	for _, raw := range e.batch.commands {
		c, err := command.Decode(raw)
		if err != nil {
			n.w.fail("index %d: %v", e.index, err)
		}
		earlier, later := n.mutate(&c)
		for _, body := range earlier {
			before = append(before, n.w.encode(command.Request{}, body))
		}
		for _, body := range later {
			after = append(after, n.w.encode(command.Request{}, body))
		}
		own = append(own, n.w.encode(c.Request, c.Body))
	}
	data, err := command.EncodeEntry(e.batch.epoch.term, e.stamp, slices.Concat(before, own, after))
	if err != nil {
		n.w.fail("encode entry: %v", err)
	}
	return data, len(before), count
}

// mutate changes a command as a faulty machine would, and returns what the machine does before and
// after the entry.
func (n *node) mutate(c *command.Command) (before, after []any) {
	view, quirk := n.m.View(), n.w.options.Quirk
	now := view.Settings()
	// during returns commands that change a setting for the duration of the entry.
	during := func(name string, value, now int64) (before, after []any) {
		set := func(v int64) []any {
			return []any{&command.ConfigSet{Settings: []command.Setting{{Name: name, Value: v}}}}
		}
		return set(value), set(now)
	}
	switch b := c.Body.(type) {
	case *command.Sweep:
		switch quirk {
		case QuirkMachineImpatient:
			next := uint64(1) // the number of the next job
			for view.Job(next) != nil || n.w.checker.pruned[next] {
				next++
			}
			for _, j := range view.Active() {
				if j.Idle != nil && !j.KillRequested && j.Hosts <= 1 {
					b.Idle = append(b.Idle, model.IdleJob{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, IdleMS: 1 << 40})
					return []any{&command.JobEnqueue{Jobs: []model.JobSpec{{Pinned: j.Devices[0], Command: []string{"work"}, Submitter: "mallory"}}}},
						[]any{&command.JobKill{Job: next, By: "root", Admin: true}}
				}
			}
		case QuirkMachineNoWait:
			for _, j := range filter(live(view), func(j *model.Job) bool { return j.Work != nil && j.Work.AwaySinceMS != 0 }) {
				after = append(after, &command.JobChange{Job: j.Number, StopWaiting: true, By: "root", Identity: "root", Admin: true})
			}
		case QuirkMachineNoRetryWait:
			for _, j := range filter(view.Active(), func(j *model.Job) bool { return len(view.RetryWaits(j)) > 0 }) {
				after = append(after, &command.JobChange{Job: j.Number, StopWaiting: true, By: "root", Identity: "root", Admin: true})
			}
		case QuirkMachineNoGuard:
			return during("mass_floor", 100_000, now.MassFloor)
		case QuirkMachineShortHoldoff:
			return during("holdoff_ms", model.MinHoldoffMS, now.HoldoffMS)
		case QuirkMachineReturns:
			returned := &command.Sweep{}
			for _, a := range view.Agents() {
				if a.Silent {
					returned.Contacts = append(returned.Contacts, command.AgentContact{Host: a.Host, Instance: a.Instance})
				}
			}
			return nil, []any{returned}
		}
	case *command.JobKill:
		b.Array = b.Array && quirk != QuirkMachineKillsFirst
		if quirk == QuirkMachineShortHoldoff {
			return during("holdoff_ms", model.MinHoldoffMS, now.HoldoffMS)
		}
	case *command.AgentRegister:
		b.RequireManualClear = b.RequireManualClear && quirk != QuirkMachineNoManual
		if quirk == QuirkMachineFlaps {
			return during("flap_limit", 1000, now.FlapLimit)
		}
		for _, d := range view.DevicesOn(b.Host) {
			switch {
			case quirk == QuirkMachineClears && d.Reason == model.ReasonFault:
				before = append(before, &command.DeviceClear{Device: d.ID})
			case quirk == QuirkMachineRetires && d.Lease == 0:
				after = append(after, &command.DeviceRetire{Device: d.ID})
			}
		}
	case *command.Recover:
		b.RequireManualClear = b.RequireManualClear && quirk != QuirkMachineNoManual
		if quirk == QuirkMachineFlaps {
			return during("flap_limit", 1000, now.FlapLimit)
		}
	case *command.FeatureRaise:
		for _, other := range n.w.nodes {
			if quirk == QuirkMachineRaises {
				before = append(before, &command.MemberPut{ID: other.id, Incarnation: "false", Supports: b.Level})
			}
		}
	case *command.JobEnqueue:
		switch quirk {
		case QuirkDamagedCopy:
			if n.id == "c2" && n.applied < len(n.w.checker.digests) { // another one has applied it first
				b.Jobs[0].Submitter = "mallory"
			}
		case QuirkMachineReverses:
			for i := range b.Jobs {
				b.Jobs[i].Priority = -b.Jobs[i].Priority
			}
		case QuirkMachineAlwaysRetries:
			if spec := &b.Jobs[0]; spec.Preemptible || spec.Requeue {
				spec.Retries = wire.SurvivalRetries
			}
		case QuirkMachineNoParents:
			b.Jobs[0].After = nil
		case QuirkMachineAnyResult, QuirkMachineOnlySuccess:
			for i := range b.Jobs[0].After {
				b.Jobs[0].After[i].Any = quirk == QuirkMachineAnyResult
			}
		case QuirkMachineNoSources:
			if spec := &b.Jobs[0]; len(spec.From) > 0 && !spec.NoResults {
				spec.After, spec.From, spec.Results = withImplied(*spec).After, nil, []string{"."}
			}
		case QuirkMachineAllAtOnce:
			b.AtOnce = 0
		case QuirkMachineNoMaxFails:
			b.MaxFails = 0
		case QuirkMachineSwapsAxes:
			slices.Reverse(b.Each)
		case QuirkMachineNoTakeover:
			b.Repeats = 0
		case QuirkMachineNoRequests:
			c.Request = command.Request{}
		}
	case *command.JobRequeue:
		if j := view.Job(b.Job); quirk == QuirkMachineInPlace && j != nil && b.By == j.Submitter {
			b.By, b.Identity, b.Admin = "root", "root", true
		}
	case *command.GroupSet:
		b.NoGuests = b.NoGuests && quirk != QuirkMachineAllGuests
		if quirk == QuirkMachineAllMembers {
			b.Members = []string{"ann", "bob"}
		}
	case *command.QuotaSet:
		b.MaxOff = b.MaxOff || !b.KeepDevices && quirk == QuirkMachineDropsMax
		if quirk == QuirkMachineOneMore {
			b.Max++
		}
		if quirk == QuirkMachineOneLess && b.Max > 1 {
			b.Max--
		}
	case *command.JobStart:
		if quirk == QuirkMachineNoNotes && b.Prepared != nil {
			b.Prepared.Reused = true
		}
	case *command.ResultsReport:
		mutateReport(b, view.Job(b.Job), quirk)
		if quirk == QuirkMachineRestFails && leavesOutRest(b) && view.WantsReport(b) {
			failure := *b
			failure.Part, failure.Request = model.PartPaths, view.Job(b.Job).Work.Requested+1
			return nil, []any{&command.ResultsSave{JobRef: b.JobRef}, &failure}
		}
	case *command.JobFinish:
		if quirk == QuirkMachineNoFetchFault {
			b.FetchFault = nil
		}
		if quirk == QuirkMachineNoRefusals {
			b.Refusal = model.RefusalNone
		}
		if j := view.Job(b.Job); quirk == QuirkMachineAlwaysWarned && j != nil && j.KillCause == model.KillPreempted {
			b.Warned = true
		}
		b.Warned = b.Warned && quirk != QuirkMachineNeverWarned
		if j := view.Job(b.Job); quirk == QuirkMachineLastRank && j != nil && (j.KillRequested || j.Requeue) {
			b.Warned = b.Warned && !slices.ContainsFunc(view.Ranks(j), func(rank *model.Job) bool { return rank.State == model.JobSucceeded })
		}
		if quirk == QuirkMachineNoTurns && now.FairTurns { // this deletes the last starts
			off, on := during("fair_turns", 0, 1)
			return append(off, on...), nil
		}
	case *command.DeviceFault:
		if quirk == QuirkMachineNoFault {
			c.Body = &command.ConfigSet{Settings: []command.Setting{{Name: "mass_floor", Value: now.MassFloor}}}
		}
	case *command.LeaseExtend:
		if quirk == QuirkMachineLeaks {
			return during("max_array", now.MaxArray-1, now.MaxArray-1)
		}
		if j := view.Job(b.Job); quirk == QuirkMachineClamps && j != nil && len(j.Devices) > 0 {
			if d := view.Device(j.Devices[0]); d != nil && d.MaxRuntimeS > 0 {
				b.MaxRuntimeS = min(b.MaxRuntimeS, d.MaxRuntimeS)
			}
		}
	case *command.ConfigSet:
		for i := range b.Settings {
			switch s := &b.Settings[i]; {
			case quirk == QuirkMachineAging && s.Name == "aging_ms":
				s.Value = model.DefaultSettings().AgingMS
			case quirk == QuirkMachineHasty && s.Name == "preempt_after_ms":
				s.Value = 0
			case quirk == QuirkMachineKeepsLong && s.Name == "max_keep_ms":
				s.Value = 600_000
			}
		}
	}
	return before, after
}

// mutateReport changes the report about the results of a job, which is nil if it was pruned.
func mutateReport(b *command.ResultsReport, j *model.Job, quirk Quirk) {
	switch {
	case quirk == QuirkMachineNoBinding && b.Unsaved != 0:
		b.Unsaved = model.UnsavedDeleted
	case quirk == QuirkMachineAnyVersion && j != nil:
		b.Lease, b.Host = j.Work.Run.Lease, j.Work.Run.Host
	case quirk == QuirkMachineDropsSaves && b.Request != 0:
		b.Bundle, b.Unsaved = nil, model.UnsavedFailed
	case quirk == QuirkMachineRestDrops && leavesOutRest(b):
		b.Unsaved = 0
	}
}

func leavesOutRest(b *command.ResultsReport) bool {
	return b.Request != 0 && b.Part == model.PartRest && b.Unsaved != 0
}
