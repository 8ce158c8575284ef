package main

import (
	"fmt"
	"os"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/slurm"
)

// sbatchCmd is the entry of rc sbatch in the help. The commands of Slurm have a parser of their own, see slurm.Find.
type sbatchCmd struct {
	Args []string `arg:"" optional:"" help:"sbatch options, followed by the script and its arguments."`
}

// Run gets only command lines that slurm.Find has not recognised.
func (*sbatchCmd) Run() error {
	return &failure.Usage{Text: "only --context can precede sbatch"}
}

type slurmCmd struct {
	Install slurmInstallCmd `cmd:"" help:"Install sbatch and the other Slurm commands as links to rc."`
}

type slurmInstallCmd struct {
	Directory string `arg:"" help:"Directory in your PATH, such as ~/.local/bin."`
}

func (v *slurmInstallCmd) Run(a *app) error {
	done, notes, err := slurm.Install(v.Directory, os.Args[0], a.env("PATH"))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(a.stdout, done)
	for _, note := range notes {
		a.logf("note: %s", note)
	}
	return err
}

// completeSlurm prints the options of a command of Slurm. The shell completes other words as files.
func (a *app) completeSlurm(call *slurm.Call, current string) int {
	for option, text := range call.Options {
		if current != "" && strings.HasPrefix(option, current) {
			if _, err := fmt.Fprintf(a.stdout, "%s\t%s\n", option, text); err != nil {
				return failure.ExitFailed
			}
		}
	}
	return failure.ExitOK
}
