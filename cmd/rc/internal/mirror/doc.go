// Package mirror keeps the record of --mirror in a project's .rc directory, and chooses the outputs of earlier
// jobs that go out with a submit.
//
// An output is what a fetch has put into the project, even if the user has renamed or copied it since.
// A folder is a directory at the top, or all files at the
// top together. The outputs of a folder travel whole or not at all. This package never changes the user's files;
// package fetch does, with the answers of Record.
//
// Start with record.go, and then Outgoing.List in outgoing.go.
package mirror
