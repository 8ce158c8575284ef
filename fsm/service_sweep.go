package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// replaceAfterMS is how long a host can be unreachable before its service jobs are replaced.
const replaceAfterMS = minuteMS

// reportedJob returns the running job that a report describes, or nil. Reports from unreachable
// hosts are ignored as stale.
func (v *View) reportedJob(r model.ServiceReport) *model.Job {
	j := v.jobs.get(r.Job)
	if j == nil || j.Lease != r.Lease || j.State != model.JobRunning || j.KillRequested {
		return nil
	}
	if a := v.agents.get(j.Host); a == nil || a.Silent {
		return nil
	}
	return j
}

// becomesReady returns the service whose readiness or listener a report changes, or nil.
func (v *View) becomesReady(r model.ServiceReport) *model.Service {
	s := v.servedBy(v.reportedJob(r))
	if s == nil {
		return nil
	}
	if s.State == model.ServiceReady && s.Listener == short(r.Listener) {
		return nil
	}
	return s
}

// orphan returns the reported job if only a lost lease table knew its service, or nil. No request
// can reach such a job, and it would occupy its devices forever.
func (v *View) orphan(r model.ServiceReport) *model.Job {
	if j := v.reportedJob(r); j != nil && j.Serves == nil && j.Submitter == UnknownSubmitter && submissionLost(j) {
		return j
	}
	return nil
}

// ReadyReports returns the reports that a liveness sweep must include regardless of the queue:
// those of newly ready jobs and, if mayEnd is set, orphaned jobs. mayEnd means that the holdoff is
// over. The caller owns the slice.
func (v *View) ReadyReports(reports []model.ServiceReport, mayEnd bool) (worth []model.ServiceReport) {
	for _, r := range reports {
		if v.becomesReady(r) != nil || (mayEnd && v.orphan(r) != nil) {
			worth = append(worth, r)
		}
	}
	return worth
}

func (t *txn) applyReady(reports []model.ServiceReport, holdoffOver bool) {
	for _, r := range reports {
		if s := t.becomesReady(r); s != nil {
			row := *s
			row.WasReady, row.FailedStarts, row.Restored = true, 0, false
			row.Listener = short(r.Listener)
			t.enterState(row, model.ServiceReady, "")
		} else if j := t.orphan(r); j != nil && holdoffOver {
			t.flagKill(j, "it is the job of a service, and "+lostSubmission, model.KillReplaced)
		}
	}
}

// discountUnready subtracts the time spent failing probes from how long a service was ready, when
// its job ends. Otherwise a server that always hangs after five minutes could appear steady, and
// never count as crash looping.
func (t *txn) discountUnready(j *model.Job, unreadyMS int64) {
	if s := t.servedBy(j); s != nil && s.State == model.ServiceReady && unreadyMS > 0 {
		row := *s
		row.SinceMS += min(unreadyMS, t.NowMS()-s.SinceMS)
		t.services.put(row)
	}
}

// addUnused appends to due the service jobs that have received no request for Serves.YieldAfterMS.
func (v *View) addUnused(due []idleJob, reports []model.ServiceReport, uptimeMS int64) []idleJob {
	for _, r := range reports {
		j := v.reportedJob(r)
		if s := v.servedBy(j); s == nil || s.State != model.ServiceReady || j.Serves.YieldAfterMS == 0 {
			continue
		}
		idleMS := min(r.IdleMS, uptimeMS-j.StartUptimeMS)
		if idleMS >= j.Serves.YieldAfterMS && !slices.ContainsFunc(due, func(other idleJob) bool { return other.Number == j.Number }) {
			due = append(due, idleJob{Job: j, idleMS: idleMS, unused: true})
		}
	}
	return due
}

// ReplaceDue reports whether a liveness sweep would replace a service job on a host that has been
// unreachable for silenceMS. epochMS is the age of the current epoch.
func (v *View) ReplaceDue(host string, epochMS, silenceMS int64) bool {
	return len(v.jobsToReplace(host, epochMS, silenceMS)) > 0
}

func (v *View) jobsToReplace(host string, epochMS, silenceMS int64) []*model.Job {
	a := v.agents.get(host)
	if v.services.len() == 0 || a == nil || epochMS < v.settings.HoldoffMS || silenceMS < replaceAfterMS {
		return nil
	}
	jobs := slices.DeleteFunc(v.LiveJobsOn(host), func(j *model.Job) bool { return v.servedBy(j) == nil || j.KillRequested })
	if len(jobs) > 0 && !a.WrittenOff && v.tooMany(v.silentAgents()) { // see writeOffAll
		return nil
	}
	return jobs
}

// replaceOnSilent kills service jobs whose hosts have been unreachable for too long. The jobs keep
// their leases. Call it after the liveness sweep has marked all unreachable hosts, so that it can
// recognize a mass outage.
func (t *txn) replaceOnSilent(silent []command.AgentSilence, age int64) {
	for _, s := range silent {
		a := t.agents.get(s.Host)
		if !t.isInstance(s.Host, s.Instance) || !a.Silent {
			continue
		}
		silence := min(s.SilenceMS, age, t.UptimeMS()-a.RegisteredUptime, t.UptimeMS()-a.ContactUptimeMS)
		for _, j := range t.jobsToReplace(s.Host, age, silence) {
			t.flagKill(j, "replaced after "+roughly(silence)+" without contact with host "+s.Host, model.KillReplaced)
		}
	}
}

// restartDue starts the services whose restart backoff has expired.
func (t *txn) restartDue() {
	for _, s := range t.Services() {
		if s.State == model.ServiceRestarting && s.RestartUptimeMS <= t.UptimeMS() {
			t.startService(*s, "")
		}
	}
}
