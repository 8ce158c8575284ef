// Package diff implements rc diff, which compares two jobs, or a job's code with a local directory.
// It never shows the value of a secret.
//
// Start with Compare in diff.go. files.go compares code, settings.go compares job settings, and
// print.go formats the report.
package diff
