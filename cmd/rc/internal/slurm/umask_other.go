//go:build !unix

package slurm

func readUmask() *int { return nil }
