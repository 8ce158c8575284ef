// Package failure defines rc's errors, and maps every error to an exit code and a machine-readable
// form. It never prints.
//
// Start with exit.go.
package failure
