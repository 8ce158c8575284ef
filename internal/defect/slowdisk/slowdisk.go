// Package slowdisk lets jepsen/faults delay the disk syncs of a running controller, without root.
// It has no effect unless the build has the tag "defect".
//
// Start with File.
package slowdisk

// File is the name of the file that slows the syncs in its directory for as long as it exists. Its
// first line is the delay of one sync, such as "70ms". Each delayed sync appends one byte.
const File = "slow-syncs"
