package main

import (
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/typed"
)

const formatCSV = "csv"

type usageCmd struct {
	Since  string `default:"30d" placeholder:"TIME" help:"First day of the report, as a time or a duration ago, e.g. 7d (default: 30d)."`
	Until  string `placeholder:"TIME" help:"End the report before this date. With a duration such as 7d, the last day reported is 7 days ago (default: now)."`
	By     string `default:"user" enum:"user,group,host" placeholder:"WHAT" help:"Summarize usage by user (the default), group or host."`
	Output string `short:"o" default:"table" enum:"table,text,wide,json,jsonl,yaml,name,csv" placeholder:"FORMAT" help:"Output format: table, wide, json, jsonl, yaml, name or csv."`
	staleFlag
}

func (v *usageCmd) Run(a *app, c *client.Client) error {
	if v.Until != "" && !a.given("since") {
		v.Since = "" // the controller counts back from the end
	}
	report, err := c.UsageBetween(a.ctx, v.By, withDate(v.Since), withDate(v.Until), false)
	if err != nil {
		return err
	}
	items := report.Rows
	switch v.Output {
	case formatCSV:
		return admin.UsageCSV(a.stdout, v.By, items)
	case table.FormatTable, table.FormatText, table.FormatWide:
		if report.Until != nil && report.From.Equal(*report.Until) {
			a.logf("no usage is recorded before %s", report.Until.Format(time.DateOnly))
		} else {
			a.logf("usage from %s to %s", report.From.Format(time.DateTime), report.To.Format(time.DateTime+" UTC"))
		}
		if from := report.CapacityFrom; from != nil && report.Until != nil && !from.Before(*report.Until) {
			a.logf("there are no percentages, because the capacity is recorded only from %s on", from.Format(time.DateOnly))
		} else if from != nil {
			a.logf("the capacity is recorded only from %s on; for percentages, use --since %[1]s", from.Format(time.DateOnly))
		}
		report.Total.Name = "TOTAL"
		items = append(items, report.Total)
		if err := admin.UsageListing(v.By).Print(a.stdout, v.Output, items, report); err != nil {
			return err
		}
		return admin.PrintBackground(a.stdout, v.By, items, v.Output == table.FormatWide)
	}
	return admin.UsageListing(v.By).Print(a.stdout, v.Output, items, report)
}

// withDate converts a local time to RFC 3339. A date alone does not change, because the days of a
// report are in UTC.
func withDate(text string) string {
	if at, ok := typed.Time(text, time.Now()); ok && strings.Contains(text, ":") {
		return at.Format(time.RFC3339)
	}
	return text
}
