// Package array implements the client side of job arrays. It parses --each, follows an array, and
// prints its members and their logs. It never substitutes {NAME} in a submitted job; the
// controllers do that.
//
// Start with each.go for the command line, rows.go for --each @FILE, and follow.go for waiting.
package array
