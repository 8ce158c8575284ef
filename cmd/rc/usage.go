package main

import (
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/table"
)

const formatCSV = "csv"

type usageCmd struct {
	Since  string `default:"30d" placeholder:"TIME" help:"Begin with the day of this time, or of this long ago, such as 7d (default: 30d)."`
	By     string `default:"user" enum:"user,host" placeholder:"user|host" help:"Print a line for each user (the default) or for each host."`
	Output string `short:"o" default:"table" enum:"table,text,wide,json,jsonl,yaml,name,csv" help:"Output format: table, wide, json, jsonl, yaml, name or csv."`
	staleFlag
}

// Help is shown by rc usage --help.
func (usageCmd) Help() string {
	return `Shows who uses the devices, how long jobs wait for them, and which hosts lose jobs. Days begin at 00:00 UTC. Running jobs are included.

DEVICE HOURS is the time for which jobs and holds had devices, and its part of the time for which the devices of the cluster or the host existed. IDLE HOURS is the time in which a job had a GPU and did not use it, as far as the host could measure it, and its part of the measured time. It is known after the end of a job. JOBS includes holds, but not the jobs inside them.

The wait is the time in the queue. Half of the jobs waited no longer than MEDIAN WAIT, and 95 % no longer than 95% WAIT. Both are rounded up to steps such as 5m, 10m and 15m. Jobs that never had a device are not included.

Examples:

    rc usage
    rc usage --since 7d --by host
    rc usage --since 2026-03-01T00:00:00Z
    rc usage -o csv > usage.csv`
}

func (v *usageCmd) Run(a *app, c *client.Client) error {
	report, err := c.Usage(a.ctx, v.By, v.Since, false)
	if err != nil {
		return err
	}
	items := report.Rows
	switch v.Output {
	case formatCSV:
		return admin.UsageCSV(a.stdout, v.By, items)
	case table.FormatTable, table.FormatText, table.FormatWide:
		a.logf("usage from %s to %s", report.From.Format(time.DateTime), report.To.Format(time.DateTime+" UTC"))
		if from := report.CapacityFrom; from != nil {
			a.logf("the capacity is recorded only from %s on; for percentages, use --since %[1]s", from.Format(time.DateOnly))
		}
		report.Total.Name = "TOTAL"
		items = append(items, report.Total)
	}
	return admin.UsageListing(v.By).Print(a.stdout, v.Output, items, report)
}
