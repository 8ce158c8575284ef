// Package client is the Go client for the /v1 API. Any controller can serve any request. If a
// controller fails during a call, the client continues with another one. Each change carries a
// request ID, so that it takes effect only once even if it is retried.
//
// The client must never report a failure if the outcome is unknown, retry a change under another
// request ID, or print anything. It must never cut a job's output short without reporting the gap.
// Options.RetryTimeout limits the retries, and canceling the context ends a call immediately.
//
// An overloaded controller is not an outage. The client retries on the same connection with
// exponential backoff, for up to Options.OverloadTimeout. Streams and waits retry without a limit.
//
// The client refuses controllers that are older than the previous release; see version.go.
//
// Programs start with Connect, or with New if they have their own configuration. To read the code,
// start with call.go (requests), search.go (retries), overload.go (backoff), reconnect.go
// (connections that resume) and stream.go (output).
package client
