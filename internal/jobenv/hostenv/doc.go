// Package hostenv records which of a job's environment variables are host defaults. Such a value,
// like a network interface name or a --setup directory, may be wrong on another host, so sbatch and
// srun must not pass it to the jobs that they submit.
//
// Start with hostenv.go.
package hostenv
