// Package volumeentry parses, formats and merges the volume entries of .rc.yaml and --volume. An
// entry either names a directory, or only declares a path and a mode, for which each checkout has
// its own location.
//
// The package never contacts the cluster. Package job finds the locations of declared volumes.
//
// Start with entry.go. flags.go converts between local paths and mount points.
package volumeentry
