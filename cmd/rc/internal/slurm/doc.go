// Package slurm offers a subset of six commands of Slurm: sbatch, srun, squeue, sacct, scancel and scontrol.
// They only translate to what rc has. Controllers and agents have no code for them.
//
// sbatch submits an ordinary job whose command is rc slurm batch. That program runs the script on the first host,
// and copies its output to the named files. srun starts rc slurm step inside the job on each of its hosts, with
// the token of the job, and that program runs the tasks of the host.
//
// squeue, sacct and scancel select jobs in one way (selection.go), and see each as a jobRecord.
//
// Start with command.go, sbatch.go and batch_linux.go.
package slurm
