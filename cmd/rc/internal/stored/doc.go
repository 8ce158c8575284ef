// Package stored reads the results that the controllers have of a job, merged over its ranks. It needs no host,
// and writes nothing to a disk.
//
// Start with Open in results.go.
package stored
