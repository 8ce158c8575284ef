// Package resultfs reads stored bundles of results as one file system, for rc and the dashboard. It writes nothing
// to a disk.
//
// Start with Open in results.go; file.go fetches contents.
package resultfs
