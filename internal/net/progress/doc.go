// Package progress distinguishes a slow peer from a dead one. Code that receives data calls Report
// with its context, and callers measure timeouts and retry delays from the last report.
//
// A sender cannot observe upload progress, because socket buffers accept megabytes immediately. The
// receiver therefore sends HTTP status 102, which a forwarding controller relays (see Ask and
// Signal).
//
// Never report an event that also occurs in a failed attempt, such as a rejection, or a retry loop
// would never time out. The signals that Waiting sends are an exception: such a wait can end in a
// rejection, but the client limits those retries separately.
//
// Start with Report.
package progress
