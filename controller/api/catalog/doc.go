// Package catalog expands short GPU model names in a selector (a device filter such as "model=A10")
// to the full names that the cluster's devices report, such as "NVIDIA A10".
//
// It must never rewrite a name that matches a device exactly, or select unrelated models.
//
// Start with Catalog.Resolve.
package catalog
