// Package admin parses arguments and builds tables for the administrative commands: backups, the
// Raft log, auditing, usage, drains, settings, tokens and quotas. It never sends a request.
//
// Start with the file named after the command, such as drain.go.
package admin
