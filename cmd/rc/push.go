package main

import (
	"cmp"
	"fmt"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/files/edits"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

type pushCmd struct {
	Job string `arg:"" help:"ID of your running job or --keep GPU reservation, or your service's name."`
	Dir string `arg:"" optional:"" help:"Local project root. Default: the directory originally submitted."`
	As  string `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *pushCmd) Run(a *app, c *client.Client) error {
	target, err := a.cluster(c).FindPushTarget(a.ctx, v.Job, v.Dir, v.As)
	if err != nil {
		return err
	}
	a.follow(func() *wire.Job { return target.Job })
	note := func(line string) { a.noteOfFetch(suggest.Text(line)) }
	report, err := fetch.Push(a.ctx, a.cluster(c), target, fetch.Options{Submitter: v.As, Note: note})
	if a.outcome != nil {
		a.outcome.pushed = report
	}
	if report != nil && (err == nil || len(report.Written) > 0) {
		a.reportPush(cmp.Or(target.Job.Service, target.Job.ID), report)
	}
	if err != nil && a.interrupted() {
		return a.endInterrupted("interrupted; some files may not have been pushed", suggest.RC("Continue", "push", v.Job))
	}
	return err
}

func (a *app) reportPush(id string, report *failure.Pushed) {
	help := suggest.RC("", "help", "push")
	for _, group := range []struct {
		reason edits.Verdict
		text   string
		step   suggest.Step
	}{
		{edits.Changed, "skipped %s that the job has changed: %s", suggest.RC("Get the job's version", "fetch", id)},
		{edits.Deleted, "skipped %s that the job has deleted: %s", help.Labeled("To restore a file, see")},
		{edits.Blocked, "skipped %s blocked by a directory, a symlink or permissions in the job: %s", suggest.Step{}},
		{edits.Ignored, "skipped %s that a job generated and git ignores: %s", help.Labeled("To overwrite the job's version, see")},
	} {
		var names []string
		for _, skipped := range report.Skipped {
			if skipped.Reason == group.reason {
				names = append(names, skipped.Path)
			}
		}
		if len(names) > 0 {
			m := suggest.Textf(group.text, textfmt.Count(len(names), "file"), firstPaths(names))
			a.warnOfFetch([]suggest.Message{m.With(group.step)}, nil)
		}
	}
	switch {
	case len(report.Written) > 0:
		a.logf("pushed %s to %s: %s", textfmt.Count(len(report.Written), "file"), id, firstPaths(report.Written))
	case len(report.Skipped) > 0:
		a.logf("pushed no files to %s", id)
	default:
		a.logf("%s is up to date", id)
	}
}

// firstPaths abbreviates a list of paths to about one line.
func firstPaths(names []string) string {
	const shown = 5
	var quoted []string
	for _, name := range names {
		if len(quoted) == shown {
			return fmt.Sprintf("%s and %d more", strings.Join(quoted, ", "), len(names)-shown)
		}
		quoted = append(quoted, localpath.Quoted(name))
	}
	return strings.Join(quoted, ", ")
}
