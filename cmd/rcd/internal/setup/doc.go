// Package setup implements rcd init: it installs rc on a machine with systemd, and creates or joins a cluster.
//
// It never overwrites configuration or data, and never creates a cluster on a machine that has begun to
// join one. Each step checks for its own result, so that a run can be repeated.
//
// Start with Run in setup.go. inspect.go has the refusals, which come before the first change.
package setup
