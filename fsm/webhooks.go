package fsm

import (
	"cmp"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// MaxWebhooks is the maximum number of pending webhooks: enough for days with one event per minute.
const MaxWebhooks = 4096

// maxUserWebhooks is the limit of pending webhooks that users can cause at will, besides notifications.
// With the reserves of both, half of MaxWebhooks remains for faults.
const maxUserWebhooks = 1024

// causedByUser reports whether a webhook counts against maxUserWebhooks.
func causedByUser(k model.WebhookKind) bool {
	return k == model.WebhookWatchdogTrip || k == model.WebhookSessionSilent || k == model.WebhookSessionContact
}

// maxWebhookReason is the maximum length of the reason in a webhook, in bytes.
const maxWebhookReason = 1024

// addWebhook adds a webhook for the last event, if the leader sends webhooks. Above the limit, the
// two oldest are replaced by one that contains the number of lost webhooks.
func (t *txn) addWebhook(w model.Webhook) {
	if !t.meta.Webhooks {
		return
	}
	if t.meta.Feature >= levelFair && causedByUser(w.Kind) && !t.admitsWebhook(t.mustJob(w.Job), maxUserWebhooks, causedByUser) {
		t.dropWebhook()
		return
	}
	t.meta.LastWebhook++
	w.Number, w.AtMS = t.meta.LastWebhook, t.NowMS()
	w.Generation, w.Index, w.Position = t.meta.Generation, t.atIndex, len(t.events)-1
	if w.Problem != nil { // it has no event
		w.Position = max(w.Position, 0)
	}
	w.Reason = textfmt.Bytes(w.Reason, maxWebhookReason)
	t.webhooks.put(w)
	if t.webhooks.len() <= MaxWebhooks {
		return
	}
	oldest := t.NextWebhook(0)
	lost := *t.NextWebhook(oldest.Number)
	lost.Kind, lost.Device, lost.Job, lost.Reason, lost.Rack = model.WebhookGap, "", 0, "", ""
	lost.Problem = nil
	lost.Lost = max(oldest.Lost, 1) + max(lost.Lost, 1)
	t.webhooks.remove(oldest.Number)
	t.webhooks.put(lost)
}

// webhooksSent deletes the webhooks up to a number, which have been delivered.
func (t *txn) webhooksSent(b *command.WebhooksSent) outcome {
	for w := t.NextWebhook(0); w != nil && w.Number <= b.Through; w = t.NextWebhook(w.Number) {
		t.webhooks.remove(w.Number)
	}
	return outcome{}
}

// switchWebhooks stores whether the leader of a new epoch sends webhooks. If it does not, pending
// ones are deleted.
func (t *txn) switchWebhooks(on bool) {
	t.meta.Webhooks = on
	if !on {
		t.webhooksSent(&command.WebhooksSent{Through: t.meta.LastWebhook})
	}
}

// levelOutages is the feature level from which a new epoch reports the outage before it.
const levelOutages = 8

// ReportsOutages reports whether the next epoch adds a webhook if it follows a long outage. The
// leader must then write entries regularly: after all controllers crash, an idle log looks like an outage.
func (v *View) ReportsOutages() bool { return v.meta.Webhooks && v.meta.Feature >= levelOutages }

// reportOutage adds a webhook for a long period without a leader. It must run before
// switchWebhooks, because the duration is only reliable if the previous leader sent webhooks.
func (t *txn) reportOutage(leaderlessMS int64) {
	if !t.ReportsOutages() || leaderlessMS < t.settings.WriteOffAfterMS {
		return
	}
	t.addWebhook(model.Webhook{Kind: model.WebhookProblemEnded, Problem: &model.Problem{
		Code: "no_leader", Command: "rc status", SeenMS: t.NowMS() - leaderlessMS, Posted: true,
		Message: "the cluster had no quorum for about " + model.Seconds(leaderlessMS/secondMS) + " and could not start jobs",
	}})
}

// problemSet needs no limit: the leader stores at most a few problems for each controller, device and service.
func (t *txn) problemSet(b *command.ProblemSet) outcome {
	p := b.Problem
	if d := t.devices.get(p.Subject); d != nil && d.State != model.DeviceUnhealthy && !b.Ended {
		return outcome{} // it has returned since the leader's check
	}
	p.Message = textfmt.Ellipsis(p.Message, maxWebhookReason)
	old := t.problems.remove(p.Key())
	if !b.Ended {
		t.problems.put(p)
	}
	switch {
	case old == nil:
	case b.Ended && old.Posted:
		t.addWebhook(model.Webhook{Kind: model.WebhookProblemEnded, Problem: old})
	case !b.Ended && p.Posted && !old.Posted:
		t.addWebhook(model.Webhook{Kind: model.WebhookProblem, Problem: &p})
	}
	return outcome{}
}

// Problems returns the problems that the leader follows for webhooks.
func (v *View) Problems() []*model.Problem { return v.problems.all() }

// NextWebhook returns the oldest pending webhook above a number, or nil.
func (v *View) NextWebhook(after uint64) *model.Webhook {
	for _, w := range v.webhooks.from(after + 1) {
		return w
	}
	return nil
}

// SendsWebhooks reports whether the leader of the current epoch sends webhooks.
func (v *View) SendsWebhooks() bool { return v.meta.Webhooks }

// WebhookCount returns the number of pending webhooks.
func (v *View) WebhookCount() int { return v.webhooks.len() }

// deviceWebhook adds a webhook if a device has entered quarantine, or for each additional fault.
func (t *txn) deviceWebhook(old, now *model.Device) {
	var was model.Device
	if old != nil {
		was = *old
	}
	if was.Reason == now.Reason && was.Detail == now.Detail || now.IsSlot() {
		return
	}
	w := model.Webhook{Device: now.ID, Reason: cmp.Or(now.Detail, now.Reason.String())}
	switch now.Reason {
	case model.ReasonWorkerLost:
		w.Kind, w.Rack = model.WebhookWorkerLost, t.reportedRack(now, now.Reason)
	case model.ReasonLeaseExpired:
		w.Kind = model.WebhookDeviceUnhealthy
	case model.ReasonFault:
		w.Job = t.jobOfFault(now)
		for _, f := range now.Faults[len(was.Faults):] {
			w.Kind, w.Reason = model.WebhookDeviceUnhealthy, f.Detail
			if f.VerifyFailed {
				w.Kind = model.WebhookVerifyFailed
			}
			t.addWebhook(w)
		}
		return
	default:
		return
	}
	t.addWebhook(w)
}

// jobOfFault returns the job that a device had when its fault was found, or 0. A host reports a
// fault that it finds after a job together with the end of the job.
func (t *txn) jobOfFault(d *model.Device) uint64 {
	for _, e := range slices.Backward(t.events) {
		if e.Kind != command.EventJobEnded {
			continue
		}
		if j := t.jobs.get(e.Job); j != nil && slices.Contains(j.Devices, d.ID) {
			return j.Number
		}
	}
	if l := t.leases.get(d.Lease); l != nil {
		return l.Jobs[0]
	}
	return 0
}
