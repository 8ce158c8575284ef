// Package resultfs presents stored job results as a read-only file system for rc and the dashboard.
// It never writes to disk.
//
// Start with Open in results.go. file.go reads file contents, and read_ahead.go downloads them.
package resultfs
