package main

import (
	"os"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/diff"
	"rcd/cmd/rc/internal/project"
)

type diffCmd struct {
	Job []string `arg:"" default:"last" help:"One or two of your job or array IDs, older first. Use 'last' for your most recent one."`
	As  string   `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	format
}

func (v *diffCmd) Run(a *app) (err error) {
	if len(v.Job) > 2 || slices.Contains(v.Job, "") {
		return &failure.Usage{Text: "give two IDs, or one to compare its code with the current directory"}
	}
	show := newMeter(a, a.forPrograms) // before the client, which prints its notices through it
	defer show.close()
	q := diff.Request{Old: v.Job[0], Submitter: v.As, ProjectSync: a.projectSync, Progress: show.update}
	if len(v.Job) == 2 && v.Job[1] != "." {
		q.New = v.Job[1]
	} else if q.Here, err = os.Getwd(); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	report, err := diff.Compare(a.ctx, a.cluster(c), q)
	if err != nil {
		return err
	}
	show.close()
	if err := report.Print(a.stdout, v.Output); err != nil {
		return err
	}
	if !table.IsData(v.Output) { // these have them
		for _, note := range report.Notes {
			a.logf("%s", note)
		}
	}
	switch {
	case report.Incomplete:
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "the comparison is incomplete"}
	case report.Differs():
		return failure.Exit(failure.ExitDiffers)
	}
	return nil
}

// projectSync returns the directory that the defaults of .rc.yaml send, or "".
func (a *app) projectSync() string {
	dir, _ := os.Getwd() // a directory that was deleted has no file
	r := project.Request{Dir: dir, Without: slices.DeleteFunc(project.Keys(), func(key string) bool { return key == "sync" })}
	_, _, _ = r.Apply(a.conf) // rc run reports an invalid file
	return r.Sync
}
