// Package pathorder defines the order of paths in result listings and volume manifests. Both are
// stored in this order, so it must never change.
package pathorder
