package system

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"rcd/internal/testing/sandbox"
	"rcd/internal/testing/slurm"
	"rcd/internal/text/textfmt"
)

// SlurmSettings make Slurm as fast as it gets for short jobs. All but the last two are from its High Throughput
// Computing Administration Guide. The guide's options that defer scheduling are missing, because they delay the start
// of a job. With an epilog, slurmctld schedules when a job ends, and not at the next second.
var SlurmSettings = []string{
	"AccountingStorageType=accounting_storage/none",
	"JobAcctGatherType=jobacct_gather/none",
	"JobCompType=jobcomp/none",
	"MaxJobCount=100000",
	"MinJobAge=2",
	"PriorityType=priority/basic",
	"SchedulerType=sched/builtin",
	"SlurmctldPort=6820-6823",
	"SlurmctldDebug=error",
	"SlurmdDebug=error",
	"SchedulerParameters=batch_sched_delay=0",
	"Epilog=/bin/true",
}

// Slurm is a private cluster with SlurmSettings.
type Slurm struct{ cluster *slurm.Cluster }

// StartSlurm starts a cluster with one node that has this many GPUs.
func StartSlurm(ctx context.Context, gpus int) (*Slurm, error) {
	cluster, err := slurm.Start(ctx, slurm.Config{GPUs: gpus, Settings: SlurmSettings})
	if err != nil {
		return nil, err
	}
	return &Slurm{cluster}, nil
}

// Name implements System.
func (s *Slurm) Name() Name { return NameSlurm }

// Site implements System.
func (s *Slurm) Site() *sandbox.Site { return s.cluster.Site }

// Version implements System.
func (s *Slurm) Version(ctx context.Context) (string, error) {
	out, err := s.cluster.Run(ctx, "sinfo", "--version")
	if err != nil {
		return "", err
	}
	return wordAfter(out, " ") // after the name of the package
}

// Close implements System.
func (s *Slurm) Close() error { return s.cluster.Close() }

// RunCommand implements Scheduler.
func (s *Slurm) RunCommand(argv ...string) []string {
	return append([]string{"srun", "--gres=gpu:1"}, argv...)
}

// SubmitCommand implements Scheduler.
func (s *Slurm) SubmitCommand(argv ...string) []string {
	var words []string
	for _, arg := range argv {
		words = append(words, textfmt.ShellWord(arg))
	}
	return s.ScriptCommand(strings.Join(words, " "))
}

// ScriptCommand implements Scheduler.
func (s *Slurm) ScriptCommand(script string) []string {
	return []string{"sbatch", "--gres=gpu:1", "--output=/dev/null", "--wrap", script}
}

// ListCommand implements Scheduler.
func (s *Slurm) ListCommand() []string { return []string{"squeue"} }

// SubmitArray implements Scheduler.
func (s *Slurm) SubmitArray(ctx context.Context, n int) error {
	_, err := s.cluster.Run(ctx, append(s.SubmitCommand("true"), fmt.Sprintf("--array=1-%d", n))...)
	return err
}

// Busy implements Scheduler.
func (s *Slurm) Busy(ctx context.Context) (bool, error) {
	out, err := s.cluster.Run(ctx, "squeue", "--noheader")
	return out != "", err
}

// Succeeded implements Scheduler.
func (s *Slurm) Succeeded(ctx context.Context) (int, error) {
	out, err := s.cluster.Run(ctx, "sdiag")
	if err != nil {
		return 0, err
	}
	word, err := wordAfter(out, "Jobs completed:")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(word)
}
