package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/table"
)

type describeCmd struct {
	Device string `arg:"" help:"ID of a device, a job or an array, or a unique prefix of at least 3 characters."`
	Output string `short:"o" default:"table" enum:"table,text,wide,json,jsonl,yaml,name,csv" help:"Output format: table, wide, json, jsonl, yaml or name; for an array also csv."`
	staleFlag
}

// Help is shown by rc describe --help.
func (describeCmd) Help() string {
	return `For a device, shows its holder, labels and last jobs, the usage sheet from the owner of the host, and the reason for a quarantine and how to end it. For a job, shows its state, times and result. For a hold, also shows the jobs inside it. For an array, shows the values, result, duration and last line of output of each job.

Examples:

    rc describe box:gpu0
    rc describe box:gpu0 -o json
    rc describe j-48213
    rc describe a-48213 -o csv`
}

func (v *describeCmd) Run(a *app, c *client.Client) error {
	if done, err := v.ofArray(a, c); done {
		return err
	}
	if describe.JobID.MatchString(v.Device) {
		return v.job(a, c)
	}
	d, err := a.cluster(c).DescribeDevice(a.ctx, v.Device)
	if err != nil {
		return err
	}
	return format{v.Output}.show(a.stdout, d, d.Device.ID, func() error {
		return describe.PrintDevice(a.stdout, d, a.now(), v.Output == table.FormatWide)
	})
}

func (v *describeCmd) job(a *app, c *client.Client) error {
	d, err := a.cluster(c).DescribeJob(a.ctx, v.Device, !a.stale)
	if err != nil {
		return err
	}
	return format{v.Output}.show(a.stdout, d, d.Job.ID, func() error { return describe.PrintJob(a.stdout, d, a.now(), v.Output == table.FormatWide) })
}
