package wire

import "time"

// Webhook is the body of a webhook. Event, Device, Job, Reason, At, Index and Text are always set.
type Webhook struct {
	Event  string `json:"event"`  // a model.WebhookKind
	Device string `json:"device"` // its ID, or ""
	Job    string `json:"job"`    // its ID, or ""
	Reason string `json:"reason"`
	// Array is the ID of the array that has started or ended. Job is then its first or last job to do so.
	Array string `json:"array,omitempty"`
	// Name is the name of the job, if it has one.
	Name string `json:"name,omitempty"`
	// Rack is the rack of rack_silent and rack_returned. An event about a device has it only if one of
	// these two reports the same for the whole rack.
	Rack string `json:"rack,omitempty"`
	// Problem is the code in rc status of a problem or problem_resolved. With Subject, which is for example a
	// controller, it identifies the problem. Command is the next step, if Reason does not have it.
	Problem string `json:"problem,omitempty"`
	Subject string `json:"subject,omitempty"`
	Command string `json:"command,omitempty"`
	// CutShort is as in the job.
	CutShort bool `json:"cut_short,omitempty"`
	// Code and Message are how the job ended, as in the job. They are omitted while it has not ended.
	Code    string    `json:"code,omitempty"`
	Message string    `json:"message,omitempty"`
	At      time.Time `json:"at"` // cluster time, UTC
	// Index is the ID of the event in the event log. It increases, except for webhooks that are
	// repeated after a failover.
	Index string `json:"index"`
	// Text is a message for people in the format of Slack, which escapes &, < and >.
	Text string `json:"text"`
	// Notify are the people to notify of the job, only with job_started, job_ended, hold_ending,
	// job_idle, job_kept and results_evicted.
	Notify []string `json:"notify,omitempty"`
}

// The headers of a webhook, in addition to Content-Type.
const (
	// HeaderWebhookID is the same for all attempts.
	HeaderWebhookID = "Rc-Webhook-Id"
	// HeaderWebhookTimestamp is the time of the attempt, in Unix seconds.
	HeaderWebhookTimestamp = "Rc-Webhook-Timestamp"
	// HeaderWebhookSignature is "sha256=" and the hexadecimal HMAC-SHA256 of the timestamp, a dot
	// and the body. It is omitted without a secret.
	HeaderWebhookSignature = "Rc-Webhook-Signature"
)
