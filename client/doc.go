// Package client is the Go client of the /v1 API. Any controller can serve any request. If a
// controller fails during a call, the client continues with another one. Each change has a request
// ID, so that retries have one effect.
//
// The client must never report a failure if the outcome is unknown, never retry a change under
// another request ID, never print, and never end the output of a job before its end or a reported
// gap. Options.RetryTimeout limits the retries, and the caller's context ends a call at once.
//
// An overloaded controller is not an outage. The client retries on the same connection with
// exponential backoff, for up to Options.OverloadTimeout. Streams and waits retry without a limit.
//
// Programs start with Connect, or with New if they have their own configuration. To read the code,
// start with call.go (requests), search.go (retries), overload.go (backoff),
// reconnect.go (connections that resume) and stream.go
// (output).
package client
