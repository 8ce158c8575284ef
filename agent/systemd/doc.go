// Package systemd reads machine state from systemd. It never changes that state, and runs no
// programs on machines without systemd.
//
// Start with systemd.go.
package systemd
