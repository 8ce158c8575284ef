// Package filename classifies file names by the conventions of macOS, Windows and Linux. It never
// reads a disk, so its answers are the same on every machine.
package filename
