// Package fetchplan decides what a fetch does to each local file: write the job's version, save it
// alongside, delete the file, or skip it.
//
// Make is a pure function. This package must never touch the disk, the network or the clock; package
// fetch gathers the input and applies the plan. ../fetch/DESIGN.md follows an example through both.
//
// Start with input.go and plan.go. files.go contains the rules for single files, folders.go and
// deletions.go add those for --mirror, and force.go those for rc fetch --force.
package fetchplan
