package main

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/internal/textfmt"
	"rcd/wire"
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
		return usageCSV(a.stdout, v.By, items)
	case table.FormatTable, table.FormatText, table.FormatWide:
		a.logf("usage from %s to %s", report.From.Format(time.DateTime), report.To.Format(time.DateTime+" UTC"))
		if from := report.CapacityFrom; from != nil {
			a.logf("the capacity is recorded only from %s on; for percentages, use --since %[1]s", from.Format(time.DateOnly))
		}
		report.Total.Name = "TOTAL"
		items = append(items, report.Total)
	}
	return usageListing(v.By).Print(a.stdout, v.Output, items, report)
}

func usageListing(by string) table.Listing[wire.UsageRow] {
	// hours prints a number of hours and, unless the whole is 0, its part of that.
	hours := func(seconds, whole int64) string {
		text := fmt.Sprintf("%.1f", float64(seconds)/3600)
		if whole > 0 {
			text += fmt.Sprintf(" (%d%%)", (seconds*100+whole/2)/whole)
		}
		return text
	}
	wait := func(row wire.UsageRow, seconds int64) string {
		if row.Jobs == 0 {
			return ""
		}
		return human.Duration(time.Duration(seconds) * time.Second)
	}
	return table.Listing[wire.UsageRow]{
		Name: func(r wire.UsageRow) string { return r.Name },
		Columns: []table.Column[wire.UsageRow]{
			{Heading: strings.ToUpper(by), In: table.AllTables, Cell: func(r wire.UsageRow) string { return r.Name }},
			{Heading: "DEVICE HOURS", In: table.AllTables, Cell: func(r wire.UsageRow) string { return hours(r.DeviceSeconds, r.CapacitySeconds) }},
			{Heading: "IDLE HOURS", In: table.AllTables, Cell: func(r wire.UsageRow) string {
				if r.MeasuredSeconds == 0 {
					return ""
				}
				return hours(r.IdleSeconds, r.MeasuredSeconds)
			}},
			{Heading: "JOBS", In: table.AllTables, Cell: func(r wire.UsageRow) string { return strconv.FormatInt(r.Jobs, 10) }},
			{Heading: "LOST", In: table.AllTables, Cell: func(r wire.UsageRow) string { return strconv.FormatInt(r.Lost, 10) }},
			{Heading: "MEDIAN WAIT", In: table.AllTables, Cell: func(r wire.UsageRow) string { return wait(r, r.WaitMedianSeconds) }},
			{Heading: "95% WAIT", In: table.AllTables, Cell: func(r wire.UsageRow) string { return wait(r, r.WaitP95Seconds) }},
		},
	}
}

// usageCSV prints the rows for a spreadsheet, without the total. Unknown values are empty.
func usageCSV(w io.Writer, by string, rows []wire.UsageRow) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{by, "device_hours", "capacity_hours", "measured_hours", "idle_hours", "jobs", "lost", "wait_median_seconds", "wait_p95_seconds"})
	for _, r := range rows {
		hours := func(seconds int64) string { return strconv.FormatFloat(float64(seconds)/3600, 'f', 3, 64) }
		number := func(n int64) string { return strconv.FormatInt(n, 10) }
		line := []string{textfmt.Cell(r.Name), hours(r.DeviceSeconds), "", "", "", number(r.Jobs), number(r.Lost), "", ""}
		if r.CapacitySeconds > 0 {
			line[2] = hours(r.CapacitySeconds)
		}
		if r.MeasuredSeconds > 0 {
			line[3], line[4] = hours(r.MeasuredSeconds), hours(r.IdleSeconds)
		}
		if r.Jobs > 0 {
			line[7], line[8] = number(r.WaitMedianSeconds), number(r.WaitP95Seconds)
		}
		_ = out.Write(line)
	}
	out.Flush()
	return out.Error()
}
