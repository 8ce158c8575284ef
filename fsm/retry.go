package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/model/selector"
)

// mayRetry reports whether a job returns to the queue after this end: its host or device has failed,
// and it has retries left, or it needs none (see returnsFree). The jobs on its other hosts return with it.
// The reason says why a job ends although it should return.
func (t *txn) mayRetry(j *model.Job, e ending) (retry bool, reason string) {
	if j.State != model.JobQueued && t.returnsFree(j, e) {
		return t.mayReturn(j, e)
	}
	byHost := j.KillRequested && j.KillCause == model.KillByHost
	ranks := t.Ranks(j)
	stopped := t.meta.Feature >= levelBlame && e.end == model.EndKilled && (e.origin == model.OriginHost || e.origin == model.OriginDevice)
	failed := byHost || stopped || e.state() == model.JobLost || e.state() == model.JobFailed &&
		(e.origin == model.OriginHost || e.origin == model.OriginDevice || t.meta.Feature >= levelRetry && t.lacksRank(j, ranks))
	with := j.KillCause == model.KillWithRank && slices.ContainsFunc(ranks, t.retried)
	switch {
	case j.State == model.JobQueued || j.Retries == 0 || j.Hold != 0 || j.Kind != model.KindJob || !failed && !with || j.KillRequested && !with && !byHost:
		return false, ""
	case j.FilesHost != "" && e.webhook == model.WebhookJobLost: // its host is lost, see filesLost
		return false, ""
	case e.over:
		return false, "not retried, because it may have succeeded"
	case j.RetriesUsed() >= j.Retries:
		return false, "no retries are left"
	case e.inputRead:
		return false, "not retried, because the job has read input"
	case t.endedElsewhere(j):
		return false, "not retried, because it has already ended on another host"
	}
	return true, ""
}

// lacksRank reports whether a job still runs on another host, which is silent or going down. Programs that have lost
// contact with each other end with an error.
func (t *txn) lacksRank(j *model.Job, ranks []*model.Job) bool {
	return slices.ContainsFunc(ranks, func(other *model.Job) bool {
		a := t.agents.get(other.Host)
		return other.Number != j.Number && other.State.Active() && a != nil && (a.Silent || shuttingDown(a))
	})
}

// stayOnHost lets a job return only to devices of the host that has its files.
func (t *txn) stayOnHost(row *model.Job) {
	limit := onlyHost(row.FilesHost)
	if row.Pinned != "" || strings.HasPrefix(row.Selector, limit) {
		return
	}
	here := limit + row.Selector
	d := t.devices.get(row.Devices[0])
	if _, err := selector.Parse(here); err == nil && d != nil {
		if label, _ := d.Label(model.HostLabel); label == row.FilesHost {
			row.Selector = here
			return
		}
	}
	row.Pinned, row.Selector = strings.Join(row.Devices, ","), "" // the agent is of an older build
}

// retryAll returns the jobs to the queue that have ended in this command and are retried, so that no
// other command sees them as ended. On several hosts, a job waits in the queue until all have ended it.
func (t *txn) retryAll() {
	for _, number := range t.retries {
		ended := t.mustJob(number)
		row := *ended
		if row.FilesHost != "" {
			t.stayOnHost(&row)
		}
		returned := command.Event{Kind: command.EventJobRequeued, Job: number, Lease: row.Lease, Host: row.Host, Reason: row.EndReason}
		if row.OutputKnown {
			row.OutputStart = max(row.OutputStart, row.OutputLength)
		}
		var earlier []model.Attempt
		if t.meta.Feature >= levelBlame {
			earlier = append(slices.Clone(row.Earlier[max(len(row.Earlier)+1-model.MaxAttempts, 0):]), row.AsAttempt())
		}
		// What describes the attempt is reset. The deadline was for the first start.
		row = model.Job{
			Number: row.Number, JobSpec: row.UncutSpec(), State: model.JobQueued, Identity: row.Identity,
			SubmittedAtMS: row.SubmittedAtMS, QueuedAtMS: row.QueuedAtMS, QueuedUptimeMS: row.QueuedUptimeMS,
			RuntimeRequested: row.RuntimeRequested, Array: row.Array, Template: row.Template, Combination: row.Combination, Rank: row.Rank,
			Attempt: row.Attempt + 1, Earlier: earlier, OutputStart: row.OutputStart, FilesHost: row.FilesHost, FilesReady: row.FilesReady,
		}
		row.NoWait = false
		t.countReturn(ended, &row)
		// Without its session, a job that awaits files would keep its next device if its client is gone, and a
		// requeue would detach a job from the client that it is to end with.
		bound := !row.SessionQueue && row.RetriesUsed() == ended.RetriesUsed()
		if !row.AwaitsFiles() && !bound {
			row.SessionS, row.SessionQueue = 0, false
		}
		row.QueueAtMS = t.queueKey(row.QueuedUptimeMS, row.Priority)
		setCeiling(t.View, &row, row.PinnedDevices())
		row.Retrying = slices.ContainsFunc(t.Ranks(&row), func(other *model.Job) bool { return other.State.Active() })
		t.putJob(row)
		t.emit(returned)
		if row.Retrying {
			continue
		}
		for _, other := range t.Ranks(&row) {
			if ready := *other; ready.Retrying {
				ready.Retrying = false
				t.putJob(ready)
			}
		}
	}
	t.retries = nil
}
