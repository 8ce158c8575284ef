// Package script finds the programs and scripts that a command runs, and detects encoding problems
// in scripts.
//
// It understands only common shell syntax and does not expand variables. Use its results for
// warnings and defaults, never to change what a job runs.
//
// Start with command.go.
package script
