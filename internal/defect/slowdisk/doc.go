// Package slowdisk lets jepsen/faults delay the disk syncs of a running controller, without root.
// It has no effect unless the build has the tag "defect".
//
// Start with File.
package slowdisk
