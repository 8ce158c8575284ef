package main

import (
	"fmt"

	"rcd/client"
	"rcd/cmd/rc/internal/array"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

type whyCmd struct {
	Device string `arg:"" help:"Device ID or unique prefix, job ID, array ID, service, or 'last' for your most recent job or array."`
	N      int    `name:"limit" short:"n" default:"20" help:"Number of recent history entries to show, from 1 to 100."`
	nodeFlag
	format
	staleFlag
}

func (v *whyCmd) Run(a *app, c *client.Client) error {
	why, err := v.read(a, c)
	if err != nil {
		return err
	}
	if !why.Complete && len(why.Steps) == v.N {
		defer a.logf("only the last %d entries are listed; use -n for up to 100, or rc raft log with --job or --device", v.N)
	}
	e := &wire.Explain{}
	var fetch *wire.Fetch
	var last describe.LastOutput
	var notes []wire.WorkNote
	if describe.JobID.MatchString(why.ID) && v.Node == "" && v.Output != table.FormatName {
		e = job.AdviceFor(a.ctx, c, client.ExplainOptions{JobID: why.ID})
		fetch = job.FetchOf(a.ctx, c, why.ID)
		if !a.stale {
			last, notes = a.cluster(c).LastOutputOf(a.ctx, why.ID)
		}
	}
	var hint suggest.Message
	if mayHaveFailed := last.LastLine != "" || describe.IsArrayID(why.ID); mayHaveFailed && !a.stale && v.Node == "" && v.Output != table.FormatName {
		hint = a.scope().message(a.hints(c).AdviseCardByID(a.ctx, why.ID).Message())
	}
	return v.show(a.stdout, describe.AdvisedWhy{Hint: hint.Line(), Why: why, LastOutput: last, Notes: notes, Fetch: fetch, Advice: e.Advice}, why.ID, func() error {
		if err := describe.PrintWhy(a.stdout, why, v.Output == table.FormatWide); err != nil {
			return err
		}
		describe.PrintNotes(a.stdout, notes)
		if last.LastLine != "" {
			_, _ = fmt.Fprintf(a.stdout, "\nLast line: %s\nFull logs: rc logs %s\n", last.Text(why.ID), why.ID)
		}
		if !hint.IsZero() {
			_, _ = fmt.Fprintf(a.stdout, "\n%s\n", term.LayOut(a.stdout, hint))
		}
		if fetch != nil {
			_, _ = fmt.Fprintf(a.stdout, "\n%s\n", job.Fetching{JobID: why.ID, Fetch: fetch})
		}
		if e.Advice == nil {
			return nil
		}
		_, _ = fmt.Fprintln(a.stdout)
		return describe.PrintAdvice(a.stdout, e, "")
	})
}

func (v *whyCmd) read(a *app, c *client.Client) (*wire.Why, error) {
	id := v.Device
	found, err := a.cluster(c).FindArray(a.ctx, id)
	if found != nil {
		return array.Why(a.ctx, c, v.Node, found, v.N)
	}
	if err == nil && !describe.JobID.MatchString(id) {
		id, err = a.cluster(c).ResolveDevice(a.ctx, id)
	}
	service, err := a.cluster(c).ServiceNamed(a.ctx, v.Device, err)
	switch {
	case err != nil:
		return nil, err
	case service != nil:
		return a.cluster(c).WhyService(a.ctx, v.Node, service, v.N)
	}
	return c.Why(a.ctx, v.Node, id, v.N)
}
