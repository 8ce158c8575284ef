// Package webhook delivers cluster events to a webhook URL, in order and at least once.
//
// The replicated state machine selects the events and retains them until the leader has sent them.
// This package must never log the URL, which may be secret.
//
// Start with Sender.Run in sender.go. queue.go selects the next event, and text.go formats it as a
// chat message. problems.go decides when a problem shown by rc status triggers a webhook.
package webhook
