// Package files lists the results of a job or an array for their owner, and reads small ones. It takes them from
// the controllers if these have all that the job has written, and otherwise from its hosts.
// The client must have the submitter of the owner.
//
// Start with list.go. Names come from the job, so print.go escapes each one.
package files
