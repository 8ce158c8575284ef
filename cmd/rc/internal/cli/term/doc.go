// Package term handles the local terminal and stdin on Unix and Windows: raw mode, window size,
// cancelable reads, and filtering what a job writes to the screen. It never sends a request.
//
// Start with terminal.go.
package term
