// Package pack makes a bundle from a local directory.
//
// A snapshot holds the manifest and the lists, but little data: it reads the files again for the objects that
// the cluster lacks, and never returns an object that differs from its name. An index remembers the names of
// objects, so that only changed files are read. Losing it only costs time.
//
// Start with Tree in pack.go. layout.go decides where objects end, and index.go when a file counts as unchanged.
// listing.go is for hosts, which make bundles of results with little memory.
package pack
