// Package filelock provides advisory file locks that serialize concurrent rc processes. The
// implementations are in lock_unix.go and lock_windows.go.
package filelock
