// Package progress distinguishes a slow peer from a dead one. Code that receives bytes calls Report with its
// context. Timeouts and second attempts further up the call count from the last report.
//
// The sender of a request cannot see its progress, because socket buffers accept megabytes at once. So
// the receiver reports it with the status 102, and a controller that forwards the request passes that
// on (Ask and Signal).
//
// Never report what a failing attempt does too, such as a refusal: a loop of retries would not end.
package progress
