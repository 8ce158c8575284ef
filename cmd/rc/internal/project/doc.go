// Package project reads a project's defaults and profiles from .rc.yaml, and merges them with rc
// run flags or MCP tool arguments.
//
// The file is untrusted, because it may come from a freshly cloned repository. It must never cause
// rc to run local commands or read outside that repository. Report.Line shows the user the setup
// commands and the names of the environment variables that are sent. Errors and reports never
// contain a variable's value.
//
// Start with Request.Apply in apply.go. find.go locates the file, file.go and keys.go parse it,
// fit.go handles conflicting options, variables.go merges environment variables, and report.go
// prints the result. For rc init, create.go writes the file with the setup that package python proposes.
package project
