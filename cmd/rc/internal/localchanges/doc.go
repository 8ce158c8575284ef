// Package localchanges finds the changes in a volume's local directory that jobs will not see. It
// compares a data volume with the manifest of its last upload, and leaves it to package fetch to judge
// the files of an output volume. It reads no file contents, and never contacts the cluster.
//
// Start with check.go.
package localchanges
