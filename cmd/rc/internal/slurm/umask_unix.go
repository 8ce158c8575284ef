//go:build unix

package slurm

import "syscall"

// readUmask returns the mask of this process.
func readUmask() *int {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return &mask
}
