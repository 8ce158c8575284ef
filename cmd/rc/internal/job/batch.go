package job

import (
	"fmt"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

// BatchCommand returns the command of a job of sbatch. label is what lists show in place of the script.
func BatchCommand(label string) []string { return []string{"rc", "slurm", "batch", label} }

// IsBatch reports whether sbatch has submitted a job.
func IsBatch(j *wire.Job) bool { return isBatchCommand(j.Command) }

func isBatchCommand(command []string) bool {
	return len(command) > 0 && slices.Equal(command, BatchCommand(command[len(command)-1]))
}

// checkBatch refuses the changes that a job of sbatch would not follow, because it has stored its script with the
// directory and the variables. files is the directory of --sync, or "".
func (a *Again) checkBatch(earlier *wire.Job, files string) error {
	c := &a.Changes
	if !IsBatch(earlier) || len(c.Command) > 0 {
		return nil
	}
	if !describe.HasDirectory(earlier) && usesResults(a.resultOptions(earlier)) && !c.Resume {
		return &failure.Usage{Verb: "sbatch", Text: a.ID + " runs its script in a directory of the host, where it has no results; use rc sbatch with --results or --from"}
	}
	if files == "" && c.Cwd == nil && c.Image == nil && len(c.Env)+len(c.UnsetEnv) == 0 {
		return nil
	}
	return &failure.Usage{Verb: "sbatch", Text: fmt.Sprintf(
		"%s repeats the script, directory and variables that sbatch has stored; for other files, variables, signals, or another directory or image, use rc sbatch", a.ID)}
}
