// Package localchanges compares a data volume's local directory with the manifest of its last upload.
// It reads no file contents, and never contacts the cluster.
//
// Start with check.go.
package localchanges
