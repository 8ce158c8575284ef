// Package bundle defines the storage format for a job's files. A bundle is a directory snapshot
// split into objects of at most 1 MiB. Objects are named by their SHA-256 hash, so snapshots share
// unchanged data.
//
// There are three kinds of objects. The manifest contains the names and sizes of all other objects,
// and its hash is the bundle ID. List objects describe the directories, files and symlinks, parents
// first. Data objects contain the file contents, concatenated in list order.
//
// Controllers read only manifests. The client chooses the object boundaries, so readers must not
// assume that they align with files. The format is persisted, so fields may only be added.
//
// Start with Manifest in format.go.
package bundle
