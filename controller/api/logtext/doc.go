// Package logtext turns Raft log entries into the text that rc raft log, rc why and rc audit show.
// It never shows the value of a field that publicFields does not list, and it reads no log itself:
// package api selects the entries, and package journal stores the results.
//
// Start with Entry in print.go. fields.go lists the fields of a command, sentence.go describes it
// in English, and change.go describes it for the audit log.
package logtext
