// Package script finds the programs and scripts that a command runs, and the faults in the encoding
// of a script.
//
// It knows only the common forms of a shell's syntax, and follows no variable. Use its results for
// warnings, never to change what a job runs.
package script
