// Package setup implements rcd init, which installs rc on a systemd machine and creates or joins a
// cluster.
//
// It never overwrites configuration or data, and never creates a cluster on a machine that has
// begun to join one. Each step is idempotent, so the command can be run again.
//
// Start with Run in setup.go. inspect.go checks the preconditions before anything is changed.
package setup
