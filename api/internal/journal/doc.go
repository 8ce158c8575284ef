// Package journal stores the printed entries of the log in rotated files, which outlast the Raft log.
//
// It never stores a command, because commands contain secrets. The lease table never depends on the
// files, so any part of them may be missing or damaged. Readers notice that by the indexes.
//
// Start with Entry in entry.go. write.go appends and rotates, and read.go searches.
package journal
