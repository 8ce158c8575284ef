// Package envfile reads the variables of a .env file. It never expands or runs anything, and refuses a
// line that has two likely meanings. Its errors and warnings contain no text of the file, not even a
// name, because a line that looks like a name can be the rest of a secret.
//
// Start with Read in envfile.go. value.go has the rules for quotes and comments.
package envfile
