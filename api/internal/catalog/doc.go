// Package catalog replaces the short names of models in a selector by the full names that the
// devices of a cluster have.
//
// It must never change a name that a device has exactly, or select more devices than a name means.
//
// Start with Catalog.Resolve.
package catalog
