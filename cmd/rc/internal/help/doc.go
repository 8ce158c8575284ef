// Package help contains rc's help text and formats it for 80 columns.
//
// The texts directory contains each command's description and examples, such as raft-log.txt. These
// appear in full in rc help COMMAND, the reference and the man pages. For a command with many
// flags, --help prints a shorter version from the briefs directory: examples, common flags, and the
// names of the other flags.
//
// Start with help.go.
package help
