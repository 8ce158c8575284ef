package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/table"
)

type whyCmd struct {
	Device string `arg:"" help:"Device ID or job ID, or a unique prefix of at least 3 characters."`
	N      int    `name:"limit" short:"n" default:"20" help:"Maximum number of entries, 1 to 100: the last ones."`
	nodeFlag
	format
	staleFlag
}

// Help is shown by rc why --help.
func (whyCmd) Help() string {
	return `Prints the present state of a job or a device, and the entries of the log that led to it, oldest first, as sentences for a ticket. For a device, these are its jobs, quarantines and registrations.

A message shows if older entries are gone. Another controller may still have them: --node. With -o wide, each line contains the index in the log.

Examples:

    rc why j-48213
    rc why box:gpu0 -n 5
    rc why box:gpu0 --node c2 -o json`
}

func (v *whyCmd) Run(a *app, c *client.Client) error {
	id := v.Device
	if !describe.JobID.MatchString(id) {
		var err error
		if id, err = a.cluster(c).ResolveDevice(a.ctx, id); err != nil {
			return err
		}
	}
	why, err := c.Why(a.ctx, v.Node, id, v.N)
	if err != nil {
		return err
	}
	if !why.Complete && len(why.Steps) == v.N {
		defer a.logf("only the last %d entries are listed; use -n for up to 100, or rc raft log with --job or --device", v.N)
	}
	return v.show(a.stdout, why, why.ID, func() error { return describe.PrintWhy(a.stdout, why, v.Output == table.FormatWide) })
}
