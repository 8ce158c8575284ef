// Package catalog expands short GPU model names in a selector to the full names that the cluster's
// devices report.
//
// It must never rewrite a name that matches a device exactly, or select unrelated models.
//
// Start with Catalog.Resolve.
package catalog
