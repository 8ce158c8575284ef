//go:build !linux

package mux

// hungUp is false, because only rc runs on these systems, and it only dials.
func hungUp(uintptr) bool { return false }
