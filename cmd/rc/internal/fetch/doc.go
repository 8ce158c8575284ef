// Package fetch brings the results of a job to where a local run would have put them.
//
// It never destroys work: a local file is replaced only if the job was sent its contents, or rc has
// fetched them from this job or before its submit. It deletes nothing, and trusts no name that a
// host sends.
//
// A fetch lists the results, copies those that differ into a private directory of the destination,
// and only then decides about each local file, directly before it replaces it.
//
// Start with Fetcher.Run in fetch.go. names.go has the rules for names, stage.go the private
// directory, place.go the decision, and ledger.go the record of earlier fetches.
package fetch
