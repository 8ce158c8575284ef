// Package textfmt truncates, pluralizes, quotes and escapes text for messages.
//
// The lease table stores the output of Bytes, Ellipsis and Count, so that output must never change
// for any input. Otherwise, replaying an old Raft log would produce different digests.
//
// Start with textfmt.go.
package textfmt
