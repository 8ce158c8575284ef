// Package mirror makes the files that one job generated available to the next, as if both had run
// locally. It records uploads and downloads in the project's .rc directory, and selects the
// generated files to upload with each --mirror job.
//
// In this package, an output is a generated file: a result that rc downloaded into the project,
// even if the user has since renamed or copied it. A folder is a top-level directory; the files in
// the project root form one more folder. A folder's outputs are uploaded together or not at all.
//
// This package must never change the user's files. Package fetch does that, based on the Record.
//
// Start with record.go, and then Outgoing.List in outgoing.go.
package mirror
