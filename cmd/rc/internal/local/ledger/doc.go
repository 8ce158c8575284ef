// Package ledger remembers which versions of files rc has downloaded to this machine or uploaded to
// an output volume. Fetches use it to decide what they may replace, and submissions to find what the
// user has changed since. It also keeps the journal of a checkpoint's replacement, because an
// interrupted one must be undone before anything reads the directory.
//
// It must never take a file without a record for one of rc's: such a file may be the only copy.
//
// Start with ledger.go, and then CheckOutputs. Package fetch has the design page.
package ledger
