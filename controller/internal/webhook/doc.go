// Package webhook delivers the webhooks of the lease table to a URL, in order and at least once.
//
// The lease table decides which events are webhooks and keeps them until the leader has sent them.
// This package never logs the URL, which may be secret.
//
// Start with Sender.Run in sender.go. queue.go selects the next webhook, and text.go writes its
// message for a chat. problems.go decides when a problem of rc status gets one.
package webhook
