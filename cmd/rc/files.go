package main

import (
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/files"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
)

type filesCmd struct {
	Job    string `arg:"" optional:"" help:"ID of your job or job array, or 'last' for your most recent one."`
	Path   string `arg:"" optional:"" help:"File or directory to list, relative to the job directory."`
	Saved  bool   `help:"List the files stored by the job's last rc save."`
	Delete bool   `help:"Delete all of a finished job's files from its hosts to free disk space."`
	Purge  bool   `help:"Delete a finished job's files from its hosts, and its code and results from the controllers."`
	unfetchedFlags
	As string `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	format
}

func (v *filesCmd) Run(a *app) error {
	if id, path, ok := strings.Cut(v.Job, ":"); ok && v.Path == "" { // as for rc cp
		v.Job, v.Path = id, path
	}
	if v.Unfetched {
		return v.runUnfetched(a)
	}
	if v.unfetchedFlags != (unfetchedFlags{}) {
		return &failure.Usage{Text: "--older-than, --host, --user, --all-users and --yes require --unfetched"}
	}
	if v.Job == "" {
		return failure.Misuse(suggest.Text("name a job or an array").With(steps.ListUnfetched))
	}
	if v.Purge && (v.Path != "" || v.Saved) {
		return &failure.Usage{Text: "--purge deletes all files of a job, so it cannot be combined with a path or --saved"}
	}
	if v.Delete && (v.Path != "" || v.Saved) {
		return &failure.Usage{Text: "--delete removes the whole directory of a job, so it cannot be combined with a path or --saved"}
	}
	path, err := files.CleanPath(v.Path)
	if err != nil {
		return err
	}
	c, err := a.clientAs(human.FirstOf(v.As, a.conf.Submitter))
	if err != nil {
		return err
	}
	defer c.Close()
	if v.Delete || v.Purge {
		return v.deleteOnHosts(a, c)
	}
	list, err := files.Of(a.ctx, c, a.cluster(c), v.Job, files.Query{Path: path, Saved: v.Saved})
	if err != nil && a.interrupted() {
		return a.endInterrupted("interrupted")
	} else if err != nil {
		return err
	}
	if err := list.Print(a.stdout, v.Output, a.now()); err != nil {
		return err
	}
	if v.Output != table.FormatJSON && v.Output != table.FormatYAML { // these have them
		for _, warning := range list.ShortWarnings() {
			a.logf("warning: %s", warning)
		}
	}
	if !table.IsData(v.Output) && v.Output != table.FormatName {
		a.logf("%s", list.Summary())
		if hint := list.VolumeHint(); hint != "" {
			a.logf("%s", hint)
		}
		if hint := list.CopyHint(); hint != "" {
			a.logf("%s", hint)
		}
	}
	if list.Incomplete {
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "the list is incomplete"}
	}
	return nil
}

func (v *filesCmd) deleteOnHosts(a *app, c *client.Client) error {
	done, err := a.cluster(c).DeleteResults(a.ctx, v.Job, v.Purge)
	lines, complete := done.Lines()
	for _, line := range lines {
		a.say(line)
	}
	if err != nil && a.interrupted() {
		return a.endInterrupted("interrupted; a deletion that has begun continues")
	} else if err != nil {
		return err
	}
	if err := v.show(a.stdout, done, done.ID, func() error { return nil }); err != nil {
		return err
	}
	if !complete {
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "some files were not deleted"}
	}
	return nil
}
