// Package unpack writes the files of a bundle into a directory. It never follows a link and never
// replaces a file, whatever the lists contain. Its memory does not grow with the bundle.
//
// Start with Tree in unpack.go. layers.go combines several bundles, and merge.go the results of several ranks.
package unpack
