package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/array"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/table"
	"rcd/wire"
)

type whyCmd struct {
	Device string `arg:"" help:"ID of a device, a job or an array, or a unique prefix of at least 3 characters."`
	N      int    `name:"limit" short:"n" default:"20" help:"Maximum number of entries, 1 to 100: the last ones."`
	nodeFlag
	format
	staleFlag
}

// Help is shown by rc why --help.
func (whyCmd) Help() string {
	return `Prints the present state of a job or a device, and the entries of the log that led to it, oldest first, as sentences for a ticket. For a device, these are its jobs, quarantines and registrations. For an array, they are those of its next job in the queue, or else of the first one that has not succeeded.

A message shows if older entries are gone. Another controller may still have them: --node. With -o wide, each line contains the index in the log.

Examples:

    rc why j-48213
    rc why box:gpu0 -n 5
    rc why box:gpu0 --node c2 -o json`
}

func (v *whyCmd) Run(a *app, c *client.Client) error {
	why, err := v.read(a, c)
	if err != nil {
		return err
	}
	if !why.Complete && len(why.Steps) == v.N {
		defer a.logf("only the last %d entries are listed; use -n for up to 100, or rc raft log with --job or --device", v.N)
	}
	return v.show(a.stdout, why, why.ID, func() error { return describe.PrintWhy(a.stdout, why, v.Output == table.FormatWide) })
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
	if err != nil {
		return nil, err
	}
	return c.Why(a.ctx, v.Node, id, v.N)
}
