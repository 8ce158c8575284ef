// Package localchanges finds the changes in a volume's local directory that jobs will not see. For
// a data volume, it compares the directory with the manifest of the last upload. For an output
// volume, it walks the directory, and package fetch decides which files have changed. It reads no
// file contents, and never contacts the cluster.
//
// Start with check.go.
package localchanges
