// Package unpack extracts a bundle into a directory. It never follows a symbolic link or overwrites
// a file, even if the bundle is malicious. File contents are streamed, not held in memory.
//
// Start with Tree in unpack.go. layers.go overlays several bundles, and merge.go merges the results
// of a multi-node job.
package unpack
