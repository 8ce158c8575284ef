// Package localchanges finds the changes in a volume's local directory that jobs would not see. For
// a data volume, it compares the directory with the manifest of the last upload, and reads only the
// files whose size and times leave that in doubt. For an output volume, it walks the directory, and
// package fetch decides which files have changed. It never contacts the cluster.
//
// Start with check.go.
package localchanges
