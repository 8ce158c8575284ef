// Package pack creates a bundle from a local directory.
//
// A snapshot holds the manifest and file lists in memory, but little file data. It rereads files to
// produce the objects that the cluster lacks, and never returns an object that does not match its
// checksum. An index caches checksums so that only changed files are read. Losing the index only
// costs time.
//
// Start with Tree in pack.go. layout.go chooses object boundaries, and index.go decides whether a
// file is unchanged. listing.go lets hosts pack job results with little memory.
package pack
