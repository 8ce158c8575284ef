// Package hostenv records which variables of a job are defaults of its host. Such a value, like the
// name of a network interface, may be wrong on another host, so sbatch and srun do not pass it on.
// The same holds for the directories of --setup.
package hostenv
