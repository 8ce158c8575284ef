//go:build unix && !linux

package filecopy

// widen does nothing: only Linux can enlarge a pipe.
func widen(int) {}
