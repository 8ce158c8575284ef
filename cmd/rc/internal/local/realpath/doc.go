// Package realpath resolves local paths to the form by which rc compares projects and mount points.
//
// Start with Of.
package realpath
