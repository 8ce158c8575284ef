package fsm

import (
	"fmt"

	"rcd/fsm/command"
	"rcd/model"
)

// MaxNotices is the limit of pending notifications. An array can end with thousands of them,
// and a chat accepts about one per second. Further ones are only counted, so that they neither replace
// webhooks about faults nor delay those for more than some minutes.
const MaxNotices = 500

// maxNoticeMS is how long before its end the notification about a hold is added at most: enough to read
// it and run rc extend.
const maxNoticeMS = 10 * minuteMS

// notify adds a notification about a job, if its submitter has requested that. It belongs to the last
// event.
func (t *txn) notify(j *model.Job, kind model.WebhookKind, reason string) {
	if len(j.Notify) == 0 || !t.meta.Webhooks {
		return
	}
	if t.admitsWebhook(j, MaxNotices, model.WebhookKind.Notice) {
		w := model.Webhook{Kind: kind, Device: j.Device(), Job: j.Number, Reason: reason}
		if j.Template != nil && (kind == model.WebhookJobStarted || kind == model.WebhookJobEnded) {
			w.Device, w.Array = "", j.Array
		}
		t.addWebhook(w)
	} else {
		t.dropWebhook()
	}
}

// dropWebhook counts a webhook for which there is no room.
func (t *txn) dropWebhook() {
	lost := 1
	if last := t.webhooks.get(t.meta.LastWebhook); last != nil && last.Kind == model.WebhookGap {
		t.webhooks.remove(last.Number)
		lost += last.Lost
	}
	t.addWebhook(model.Webhook{Kind: model.WebhookGap, Lost: lost})
}

// notifyStart notifies of the start of a job that was queued. Without a queue, it starts while its
// submitter is still there.
func (t *txn) notifyStart(j *model.Job) {
	if j.Template != nil && !t.firstStart(j) {
		return
	}
	waitedMS := t.mustLease(j.Lease).AcquiredUptimeMS - j.QueuedUptimeMS
	if waitedMS <= 0 || j.Hold != 0 || j.Rank > 0 {
		return
	}
	reason := "waited " + model.Seconds((waitedMS+secondMS-1)/secondMS) + " in the queue"
	if j.Phase().RanBefore {
		reason = fmt.Sprintf("attempt %d, %s", j.Attempt+1, attemptCause(j))
	}
	t.notify(j, model.WebhookJobStarted, reason)
}

// notifyEnd notifies of the end of a job, once it has ended on all its hosts. was is its row before the
// end.
func (t *txn) notifyEnd(was, j *model.Job) {
	if len(j.Notify) == 0 {
		return // most jobs, without reading their rows on other hosts
	}
	if j.Template != nil {
		t.notifyArrayEnd(j)
		return
	}
	if was.State == model.JobQueued && was.NoWait && was.QueuedUptimeMS == t.UptimeMS() {
		return // the response to the submit reports it
	}
	ranks := t.Ranks(j)
	for _, each := range ranks {
		if !each.State.Terminal() || t.retried(each) {
			return
		}
	}
	t.notify(ranks[0], model.WebhookJobEnded, j.EndReason)
}

// endingNoticeDue returns the uptime at which a notification about the end of a hold is due, or 0. It
// is due in the last quarter of the time that the submitter has got since the previous notification. So
// there is no second one immediately after a short extension.
func (v *View) endingNoticeDue(l *model.Lease) int64 {
	if l.Kind != model.KindHold {
		return 0
	}
	j := v.jobs.get(l.Jobs[0])
	if j.Kind != model.KindHold || j.State != model.JobRunning || j.KillRequested || len(j.Notify) == 0 || j.EndingNoticeS == j.MaxRuntimeS {
		return 0
	}
	// The host continues to measure the time limit while the cluster has no leader, and uptime stops. So
	// this is the end in cluster time, which users also see.
	endMS := j.StartedAtMS + j.MaxRuntimeS*secondMS
	return v.uptimeAt(endMS - min(maxNoticeMS, (j.MaxRuntimeS-j.EndingNoticeS)*secondMS/4))
}

// notifyEndings notifies of the holds that end soon.
func (t *txn) notifyEndings() {
	for _, l := range t.leases.scan {
		due := t.endingNoticeDue(l)
		if due == 0 || due > t.UptimeMS() {
			continue
		}
		row := *t.mustJob(l.Jobs[0])
		row.EndingNoticeS = row.MaxRuntimeS
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventHoldEnding, Job: row.Number, Host: row.Host})
		t.notify(&row, model.WebhookHoldEnding, "it reaches its time limit of "+model.Seconds(row.MaxRuntimeS))
	}
}
