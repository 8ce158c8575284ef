package fsm

import (
	"math"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
)

// runAll runs the commands of an entry in order. The scheduler runs after the last one.
func (t *txn) runAll(commands []command.Command) {
	if t.current() {
		t.tick()
	}
	t.outcomes = slices.Grow(t.outcomes, len(commands))
	for i, c := range commands {
		t.position, t.caller = i, c.Caller.Role
		t.outcomes = append(t.outcomes, t.run(c))
		t.outcomes[i].service = namedService(c.Body)
		t.settleCommand()
		if t.unknownLevel != 0 {
			return // the machine halts
		}
	}
	t.position = len(commands)
}

// current reports whether the entry belongs to the current epoch: it was proposed in the term in
// which Raft committed it, and that term has begun.
func (t *txn) current() bool {
	return (t.entry.Term == t.raftTerm || defect.Epoch) && t.raftTerm == t.meta.Term
}

// tick advances both clocks by the time since the last stamp of this epoch.
func (t *txn) tick() {
	if t.entry.Stamp <= t.meta.Stamp {
		return
	}
	since := uint64(t.entry.Stamp) - uint64(t.meta.Stamp) // correct even if the signed difference overflows
	t.meta.Stamp = t.entry.Stamp
	t.meta.Uptime = later(t.meta.Uptime, since)
	t.meta.Now = later(t.meta.Now, since)
}

// later returns the clock advanced by some time. It stops at the maximum, so that a wrong stamp
// cannot turn a clock back. Neither clock is negative.
func later(clock int64, by uint64) int64 {
	return clock + int64(min(by, uint64(math.MaxInt64-clock)))
}

func (t *txn) run(c command.Command) outcome {
	if begin, ok := c.Body.(*command.EpochBegin); ok {
		return t.epochBegin(begin)
	}
	if !t.current() {
		return reject(command.StaleEpoch, "proposed in term %d and committed in term %d, but the epoch is that of term %d; propose it again to the current leader", t.entry.Term, t.raftTerm, t.meta.Term)
	}
	if c.Skip {
		return outcome{}
	}
	return t.once(c, func() outcome { return t.dispatchAndRecord(c) })
}

func (t *txn) dispatch(c command.Command) outcome {
	switch b := c.Body.(type) {
	case *command.AgentRegister:
		return t.agentRegister(b)
	case *command.JobEnqueue:
		return t.jobEnqueue(b, c.Request.Scope)
	case *command.JobStart:
		return t.jobStart(b)
	case *command.JobFinish:
		return t.jobFinish(b)
	case *command.JobKill:
		return t.jobKill(b)
	case *command.JobRequeue:
		return t.jobRequeue(b)
	case *command.ResultsSave:
		return t.resultsSave(b)
	case *command.ResultsReport:
		return t.resultsReport(b)
	case *command.ResultsRelease:
		return t.resultsRelease(b)
	case *command.ResultsEvict:
		return t.resultsEvict(b)
	case *command.ClockSet:
		return t.clockSet(b)
	case *command.DeviceClear:
		return t.deviceClear(b)
	case *command.Sweep:
		return t.sweep(b)
	case *command.JobPrune:
		return t.jobPrune(b)
	case *command.ConfigSet:
		return t.configSet(b)
	case *command.LeaseRelease:
		return t.leaseRelease(b)
	case *command.FilesReady:
		return t.filesReady(b)
	case *command.LeaseExtend:
		return t.leaseExtend(b)
	case *command.JobChange:
		return t.jobChange(b)
	case *command.LabelsReplace:
		return t.labelsReplace(b)
	case *command.SheetPut:
		return t.sheetPut(b)
	case *command.DeviceFault:
		return t.deviceFault(b)
	case *command.DeviceRetire:
		return t.deviceRetire(b)
	case *command.HostDrain:
		return t.hostDrain(b)
	case *command.Recover:
		return t.agentRecover(b)
	case *command.FeatureRaise:
		return t.featureRaise(b)
	case *command.MemberPut:
		return t.memberPut(b)
	case *command.MemberRemove:
		return t.memberRemove(b)
	case *command.Checkpoint:
		return t.checkpoint(b)
	case *command.WebhooksSent:
		return t.webhooksSent(b)
	case *command.QuotaSet:
		return t.quotaSet(b)
	case *command.GroupSet:
		return t.groupSet(b)
	case *command.GroupRemove:
		return t.groupRemove(b)
	case *command.TokenCreate:
		return t.tokenCreate(b)
	case *command.TokenExchange:
		return t.tokenExchange(b)
	case *command.TokenRevoke:
		return t.tokenRevoke(b)
	case *command.ResultsFetched:
		return t.resultsFetched(b)
	case *command.ResultsDelete:
		return t.resultsDelete(b)
	case *command.CARotate, *command.LeaderTransfer, *command.VolumeDelete, *command.ResultsRead:
		return outcome{} // these commands exist only for the audit log
	case *command.BackupPart:
		return t.backupPart(b)
	case *command.BackupRestore:
		return t.backupRestore(b)
	case *command.ServiceSet:
		return t.serviceSet(b)
	case *command.ServiceStart:
		return t.serviceStart(b)
	case *command.ServiceStop:
		return t.serviceStop(b)
	case *command.ServiceChange:
		return t.serviceChange(b)
	case *command.ServiceRemove:
		return t.serviceRemove(b)
	case *command.ServiceWake:
		return t.serviceWake(b)
	case *command.ProblemSet:
		return t.problemSet(b)
	case *command.IssuerSet:
		return t.issuerSet(b)
	case *command.IssuerRemove:
		return t.issuerRemove(b)
	case *command.SignIn:
		return t.signIn(b)
	case *command.PersonSet:
		return t.personSet(b)
	case *command.TokenUse:
		return t.tokenUse(b)
	}
	broken("a command kind without a handler")
	return outcome{}
}

// epochBegin begins the epoch of a term. It is the first command of every leader and makes all
// proposals of older terms void.
func (t *txn) epochBegin(b *command.EpochBegin) outcome {
	if t.entry.Term != t.raftTerm || t.raftTerm <= t.meta.Term {
		return reject(command.StaleEpoch, "cannot begin term %d: Raft is in term %d and the epoch is that of term %d; only the leader of a newer term can begin an epoch", t.entry.Term, t.raftTerm, t.meta.Term)
	}
	wall := b.MedianMS
	if wall == 0 {
		wall = b.WallMS
	}
	outageMS := t.passIdle(min(b.LedUntilMS, wall))
	leaderlessMS := t.advanceTime(wall)
	outageMS += leaderlessMS
	t.passOutage(outageMS)
	t.ageSignIns(outageMS)
	cause, details := b.Failover.ClauseParts(t.meta.EpochNode, outageMS)
	t.meta.Term = t.raftTerm
	t.meta.EpochNode = b.Node
	t.meta.EpochIndex = t.atIndex
	t.meta.EpochUptime = t.meta.Uptime
	t.meta.Stamp = t.entry.Stamp
	t.emit(command.Event{Kind: command.EventEpoch, Reason: b.Node, Failover: cause + details, Headline: cause, Details: details})
	t.reportOutage(leaderlessMS)
	t.switchWebhooks(b.Webhooks)
	if b.Generation > max(t.meta.Recovered, 1) {
		t.meta.Recovered = b.Generation
		t.replaceLost(b.Generation, "controller "+b.Node+" was recovered without a majority")
	}
	return outcome{}
}

// buildResults builds the results, with the rows as they are after scheduling.
func (t *txn) buildResults() {
	t.results = make([]command.Result, len(t.outcomes))
	for i, a := range t.outcomes {
		t.results[i] = t.result(a)
	}
}

func (t *txn) result(a outcome) command.Result {
	r := a.Result
	for _, number := range a.jobs {
		j := t.jobs.get(number)
		if j == nil {
			continue // pruned by a later command
		}
		r.Jobs = append(r.Jobs, j)
		position := 0
		if !t.settings.FairTurns { // with turns, it costs a scan
			position = t.QueuePosition(number)
		}
		r.Positions = append(r.Positions, position)
		if slices.Contains(t.notPlaced, number) {
			r.Code = command.NotPlaced
		}
		if slices.Contains(t.userPaused, number) {
			r.UserPaused, r.Message = true, strings.TrimSuffix(strings.TrimPrefix(j.EndReason, noWaitPrefix), seeUnfetched)
			r.Steps = []suggest.Step{steps.ListUnfetched}
		}
		if slices.Contains(t.skippedShort, number) {
			r.ShortJobsOnly, r.Message = true, strings.TrimPrefix(j.EndReason, noWaitPrefix)
			r.Steps = []suggest.Step{steps.ShowQueue, steps.ListDevices}
		}
	}
	if a.array != 0 {
		r.Array = t.Array(a.array)
	}
	t.settleRequest(a, &r)
	switch {
	case (len(a.jobs) > 0 || a.array != 0) && len(r.Jobs) == 0 && r.Array == nil && a.Code == command.OK:
		r.Code = command.NotFound
		r.Message = "the request was accepted earlier and its jobs have been pruned; use a new request ID to submit again"
		r.Steps = []suggest.Step{steps.ListJobs}
	case r.Code == command.NotPlaced && !r.UserPaused && !r.ShortJobsOnly:
		r.Message = "no matching device is free; submit the job without no_wait to queue it"
		r.Steps = []suggest.Step{steps.ShowQueue, steps.ListDevices}
	}
	if a.service != "" && a.Code == command.OK {
		r.Service = t.services.get(a.service)
	}
	if a.device != "" {
		r.Device = t.devices.get(a.device)
	}
	return r
}

// settleRequest copies the outcome of the first request to a repeated one, and stores what only
// scheduling decided. The row may be gone, if a later command of this entry has pruned it.
func (t *txn) settleRequest(a outcome, r *command.Result) {
	if a.known != "" {
		r.Code = a.firstCode
		if row := t.requests.get(a.known); row != nil {
			r.Code = command.Code(row.Outcome) // an outcome of this entry is known only now
		}
	}
	if r.Code == command.OK {
		return
	}
	for _, key := range a.requests {
		if row := t.requests.get(key); row != nil {
			now := *row
			now.Outcome = string(r.Code)
			t.requests.put(now)
		}
	}
}
