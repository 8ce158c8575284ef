// Package manifest records which files were uploaded to a data volume.
//
// The host keeps a manifest with the volume, to tell uploaded files from those that jobs wrote. The
// client keeps a copy, to notice local changes without contacting the host.
package manifest
