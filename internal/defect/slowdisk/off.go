//go:build !defect

package slowdisk

// Wait does nothing in a normal build.
func Wait(dir string, syncs int) {}
