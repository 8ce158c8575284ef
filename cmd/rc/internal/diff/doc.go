// Package diff is rc diff: it compares two jobs, or the code of a job with a local directory. It never shows the
// value of a secret.
//
// Start with Compare in diff.go. files.go compares the code, settings.go the rest, and print.go has the text for
// people.
package diff
