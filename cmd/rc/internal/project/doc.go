// Package project reads .rc.yaml, the file with the defaults and profiles of a project, and merges it with
// the flags of rc run or the arguments of an MCP tool.
//
// The file may come from a repository that the user has just cloned. It therefore runs nothing on this machine,
// and reads nothing outside of its repository. Report.Line has the commands of its set-up, and names each
// variable that it sends. No error or report contains the value of a variable.
//
// Start with Request.Apply in apply.go. find.go locates the file, file.go and keys.go parse it, fit.go has the
// options that exclude each other, variables.go merges the variables, and report.go prints the result.
// For rc init, create.go writes a file with the set-up from propose.go.
package project
