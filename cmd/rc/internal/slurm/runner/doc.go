// Package runner executes sbatch scripts and srun tasks inside a job. It never parses options:
// package slurm translates them to a Batch or a Step.
//
// Different versions of rc exchange this package's messages, so fields may be added but never
// changed or removed. DESIGN.md lists the messages.
//
// Start with DESIGN.md, then RunScript, RunStep and RunTasks.
package runner
