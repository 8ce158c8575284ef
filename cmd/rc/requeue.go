package main

import (
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/job"
	"rcd/wire"
)

type requeueCmd struct {
	Jobs []string `arg:"" name:"job" help:"Full IDs of jobs or arrays."`
	As   string   `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *requeueCmd) Run(a *app, c *client.Client) error {
	if len(v.Jobs) > 1 { // the queued ones first, or one could start on a freed device and then be stopped
		rows, err := a.cluster(c).RowsOf(a.ctx, v.Jobs)
		if err != nil {
			return err
		}
		v.Jobs = slices.Concat(job.StopOrder(rows, v.Jobs)...)
	}
	return a.each(v.Jobs, func(id string) error {
		stopped, text, err := a.cluster(c).Requeue(a.ctx, id, human.FirstOf(v.As, a.conf.Submitter))
		if text != "" {
			a.follow(func() *wire.Job { return stopped })
			a.logf("%s", text)
		}
		return err
	})
}
