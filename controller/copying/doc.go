// Package copying copies job logs from hosts and other controllers into the local store (package
// copies). It decides what to copy, when, and from which source.
//
// It never proposes Raft commands. Copying runs in the background, although Copier.AwaitAttempt
// lets a caller wait briefly for it.
//
// Start with Copier.Run in copier.go. fetch.go copies one log from one source, lane.go limits how
// many copies run at once, and turns.go rotates among the running jobs of a large cluster.
package copying
