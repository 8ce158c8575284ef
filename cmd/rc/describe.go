package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/table"
)

type describeCmd struct {
	Device string `arg:"" help:"ID of a device, a job or an array, a unique prefix of at least 3 characters, or a service; last: your newest job or array."`
	Output string `short:"o" default:"table" enum:"table,text,wide,json,jsonl,yaml,name,csv" placeholder:"FORMAT" help:"Output format: table, wide, json, jsonl, yaml or name; for an array also csv."`
	staleFlag
}

func (v *describeCmd) Run(a *app, c *client.Client) error {
	if done, err := v.ofArray(a, c); done {
		return err
	}
	if describe.JobID.MatchString(v.Device) {
		return v.job(a, c)
	}
	d, err := a.cluster(c).DescribeDevice(a.ctx, v.Device)
	service, err := a.cluster(c).ServiceNamed(a.ctx, v.Device, err)
	switch {
	case err != nil:
		return err
	case service != nil:
		return a.showService(c, format{v.Output}, service)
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
