// Package slurm implements a subset of six Slurm commands: sbatch, srun, squeue, sacct, scancel and
// scontrol. They translate to existing rc features, and never require Slurm-specific code in
// controllers or agents.
//
// sbatch translates its options to an ordinary job with a runner.Batch, and srun to a runner.Step.
// Package runner executes both inside the job.
//
// squeue, sacct and scancel share the job filters in selection.go, and represent each job as a
// jobRecord.
//
// Start with command.go and sbatch.go.
package slurm
