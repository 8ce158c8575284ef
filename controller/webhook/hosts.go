package webhook

import (
	"fmt"
	"maps"
	"strings"

	"rcd/fsm"
	"rcd/model"
)

// mergedWebhooks contains the sequence numbers of pending webhooks that need not be sent, because
// an earlier chat message about the whole host included them.
type mergedWebhooks map[uint64]bool

// contains reports whether an earlier chat message about a whole host already included w. The
// sequence number alone is not enough: the webhook that reports dropped events reuses the number of
// a dropped webhook, and must still be sent.
func (m mergedWebhooks) contains(w *model.Webhook) bool { return m[w.Number] && isServiceChange(w) }

// byHost combines the webhook first with later webhooks that report the same change, from the same
// Raft log entry, for other devices of the same host. It returns a single webhook for the host, and
// records the later webhooks in m so that they are not sent again. If there is nothing to combine,
// it returns first.
func (m mergedWebhooks) byHost(table *fsm.View, first *model.Webhook) *model.Webhook {
	if !isServiceChange(first) {
		return first
	}
	oldest := table.NextWebhook(0)
	maps.DeleteFunc(m, func(number uint64, _ bool) bool { return oldest == nil || number < oldest.Number })
	host, name, _ := strings.Cut(first.Device, ":")
	names := []string{name}
	for w := table.NextWebhook(first.Number); w != nil && w.Index == first.Index; w = table.NextWebhook(w.Number) {
		name, sameHost := strings.CutPrefix(w.Device, host+":")
		sameChange := w.Kind == first.Kind && w.Reason == first.Reason && w.Job == first.Job
		if sameHost && sameChange {
			names = append(names, name)
			m[w.Number] = true
		}
	}
	if len(names) == 1 {
		return first
	}
	all := *first
	all.Device = ""
	all.Reason = hostSentence(first, host, names)
	return &all
}

func hostSentence(w *model.Webhook, host string, names []string) string {
	devices := fmt.Sprintf("%d devices (%s)", len(names), strings.Join(names, ", "))
	switch {
	case w.Kind == model.WebhookWorkerLost:
		return fmt.Sprintf("host %s is unreachable: %s are out of service", host, devices)
	case w.Kind == model.WebhookDeviceRecovered:
		return fmt.Sprintf("host %s: %s returned to service after %s", host, devices, w.Reason)
	case w.Job != 0:
		return fmt.Sprintf("host %s: %s are out of service: %s (job %s)", host, devices, w.Reason, model.JobID(w.Job))
	}
	return fmt.Sprintf("host %s: %s are out of service: %s", host, devices, w.Reason)
}

// isServiceChange reports whether a webhook says that devices became unusable or usable again.
func isServiceChange(w *model.Webhook) bool {
	switch w.Kind {
	case model.WebhookWorkerLost, model.WebhookDeviceRecovered, model.WebhookDeviceUnhealthy, model.WebhookVerifyFailed:
		return true
	}
	return false
}

// isAboutHost reports whether w summarizes several devices of one host (see byHost). If so, its
// Reason is the whole message.
func isAboutHost(w *model.Webhook) bool { return isServiceChange(w) && w.Device == "" }
