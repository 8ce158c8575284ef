// Package debug collects the archive of rc debug.
//
// It must never store a secret, a variable, a command line or output of a job, and a part that is missing
// must not cost another one.
//
// Start with Collect. redact.go has the rules for texts.
package debug
