// Package help contains the help texts of rc, and prints them in 80 columns.
//
// The directory texts has the description and the examples of each command, such as raft-log.txt. rc help
// COMMAND, the reference and the manual pages show all of it. A command with many flags also has a file in
// briefs, which --help prints instead: examples and the common flags, then the names of the other flags.
package help
