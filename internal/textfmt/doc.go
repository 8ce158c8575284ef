// Package textfmt shortens, counts, quotes and escapes texts for messages.
//
// The lease table stores results of Bytes, Ellipsis and Count, so they must never change for any input:
// old logs would replay to other digests.
package textfmt
