// Package debug collects the diagnostic archive for rc debug.
//
// The archive must never contain secrets, environment variables, command lines or job logs. A
// failure to collect one part must not prevent collecting the others.
//
// Start with Collect. redact.go removes sensitive text.
package debug
