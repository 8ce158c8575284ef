package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

type initCmd struct {
	resultFlag
}

// namedByInit limits the ignored paths that rc init lists, so that they fit a terminal with the file.
const namedByInit = 8

// setsUpCluster is for those who mean the command of rcd with the same name.
const setsUpCluster = "to create a cluster or to add this machine to one, use: sudo rcd init"

// meansRcdInit returns the message for arguments of rc init that only rcd init has, or "". It does not
// repeat them, because a join code is a secret.
func meansRcdInit(args []string) string {
	for _, arg := range args {
		flag, _, _ := strings.Cut(arg, "=")
		switch {
		case strings.HasPrefix(arg, "rcj1_"):
			return "rc init writes the " + project.FileName + " of a project, and takes no join code; for a machine, use sudo rcd init CODE, and for a person, rc login CODE"
		case slices.Contains([]string{"--run-as", "--advertise", "--rack", "--dry-run"}, flag):
			return "rc init writes the " + project.FileName + " of a project, and has no flag " + flag + "; " + setsUpCluster
		}
	}
	return ""
}

// suggestVolumes prints the commands for data that cannot be sent with each job.
func (a *app) suggestVolumes(place *project.Place) {
	var cluster job.Cluster // rc init also works without a login
	if a.conf.Err == nil {
		if c, err := a.conf.NewClient(client.Options{}); err == nil {
			defer c.Close()
			cluster.Client = c
		}
	}
	for _, line := range cluster.Advisor(a.ctx, client.SubmitOptions{}).ForProject(place.Tree, place.Left) {
		a.cluster(nil).Events(job.Warning(line))
	}
}

// warnOfEnvironments names the local virtual environments that git does not ignore.
func (a *app) warnOfEnvironments(place *project.Place) {
	for _, dir := range place.Tree.Environments {
		a.logf("not uploading %q, which is a local Python environment", dir)
	}
	for _, e := range place.Tree.Entries {
		if dir, found := strings.CutSuffix(e.Path, "/pyvenv.cfg"); found {
			// Exclude only site-packages, because the directory may also contain the user's code.
			exclude := mirror.AppendStep("Exclude its packages", place.Tree.Dir, worktree.Pattern(dir+"/")+"**/site-packages/")
			a.say(suggest.Textf("%q has a virtual environment, which works only on this machine", dir).With(exclude))
		}
	}
}

func (v *initCmd) Run(a *app) error {
	// In a shell of sudo, the variable names that shell.
	if strings.Contains(a.env("SUDO_COMMAND")+" ", "rc init ") {
		return &failure.Usage{Text: "rc init writes the " + project.FileName + " of a project, and needs no sudo; " + setsUpCluster}
	}
	dir, err := os.Getwd()
	if err != nil {
		return fmt.Errorf("read the current directory: %w; change to your project", err)
	}
	place, err := project.FindPlace(dir)
	if err != nil {
		return err
	}
	mayMeanClusterSetup := !place.IsProject && a.conf.Err != nil
	if place.Home || mayMeanClusterSetup {
		return &failure.Usage{Text: "rc init writes the " + project.FileName + " of a project, but this is not a project directory; change to your project; " + setsUpCluster}
	}
	text, err := place.Propose(a.ctx)
	if err != nil {
		return err
	}
	if err = place.Create(text); err != nil && !errors.Is(err, project.ErrExists) {
		return err
	}
	if a.outcome == nil {
		if _, err := fmt.Fprint(a.stdout, text); err != nil {
			return err
		}
	}
	if err != nil {
		return &failure.State{Exit: failure.ExitUsage, Code: "exists", Text: err.Error()}
	}
	if left := mirror.LeftText(place.Left, namedByInit); left != "" && a.outcome == nil {
		_, _ = fmt.Fprint(a.stderr, "rc: "+left)
	}
	a.warnOfEnvironments(place)
	a.suggestVolumes(place)
	if a.conf.Err != nil {
		a.logf("wrote %s. You are not logged in yet; use rc login CODE; %s", place.Name(), setsUpCluster)
	} else {
		a.say(suggest.Text("wrote " + place.Name()).With(suggest.RC("Preview a job", "run", "--explain")))
	}
	return nil
}
