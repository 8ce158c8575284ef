// Package bundle defines how the files of a job are stored: as objects of at most 1 MiB that are named by
// their SHA-256, so that a tree shares its unchanged parts with earlier ones.
//
//	manifest   the names and sizes of all other objects; its own name is the ID of the bundle
//	lists      the directories, files and links, parents first
//	data       the contents of the files, one after the other in the order of the lists
//
// Controllers read only manifests. The client decides where an object ends: a reader may not assume that a
// file begins or ends with one. The format is stored on disks, so fields can only be added.
//
// Start with Manifest in format.go.
package bundle
