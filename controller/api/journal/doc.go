// Package journal stores readable descriptions of Raft log entries in rotated files, so that
// cluster history survives log compaction.
//
// It never stores raw commands, which contain secrets. Cluster state never depends on the journal,
// so files may be missing or damaged. Readers detect gaps from the entry indexes.
//
// Start with Entry in entry.go. write.go appends and rotates, and read.go searches.
package journal
