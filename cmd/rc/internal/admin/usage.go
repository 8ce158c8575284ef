package admin

import (
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// hours returns a number of hours and, unless the whole is 0, its part of that.
func hours(seconds, whole int64) string {
	text := fmt.Sprintf("%.1f", float64(seconds)/3600)
	if whole > 0 {
		text += fmt.Sprintf(" (%d%%)", (seconds*100+whole/2)/whole)
	}
	return text
}

// UsageListing is the table of rc usage, by user or by host.
func UsageListing(by string) table.Listing[wire.UsageRow] {
	wait := func(row wire.UsageRow, seconds int64) string {
		if row.Jobs == row.BackgroundJobs {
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

// PrintBackground prints the part of preemptible jobs below the table of rc usage, which has no room for more
// columns. It prints nothing if there were none.
func PrintBackground(w io.Writer, by string, rows []wire.UsageRow, wide bool) error {
	if !slices.ContainsFunc(rows, func(r wire.UsageRow) bool { return r.BackgroundSeconds+r.BackgroundJobs+r.Preemptions > 0 }) {
		return nil
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	type row = wire.UsageRow
	return table.Listing[row]{Columns: []table.Column[row]{
		{Heading: strings.ToUpper(by), Cell: func(r row) string { return r.Name }},
		{Heading: "ORDINARY HOURS", Cell: func(r row) string { return hours(r.DeviceSeconds-r.BackgroundSeconds, r.CapacitySeconds) }},
		{Heading: "BACKGROUND HOURS", Cell: func(r row) string { return hours(r.BackgroundSeconds, r.CapacitySeconds) }},
		{Heading: "PREEMPTIONS", Cell: func(r row) string { return strconv.FormatInt(r.Preemptions, 10) }},
	}}.Table(w, rows, wide)
}

// UsageCSV prints the rows for a spreadsheet, without the total. Unknown values are empty.
func UsageCSV(w io.Writer, by string, rows []wire.UsageRow) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{by, "device_hours", "capacity_hours", "measured_hours", "idle_hours", "jobs", "lost", "wait_median_seconds", "wait_p95_seconds",
		"background_hours", "background_jobs", "preemptions"})
	for _, r := range rows {
		hours := func(seconds int64) string { return strconv.FormatFloat(float64(seconds)/3600, 'f', 3, 64) }
		number := func(n int64) string { return strconv.FormatInt(n, 10) }
		line := []string{textfmt.Cell(r.Name), hours(r.DeviceSeconds), "", "", "", number(r.Jobs), number(r.Lost), "", "",
			hours(r.BackgroundSeconds), number(r.BackgroundJobs), number(r.Preemptions)}
		if r.CapacitySeconds > 0 {
			line[2] = hours(r.CapacitySeconds)
		}
		if r.MeasuredSeconds > 0 {
			line[3], line[4] = hours(r.MeasuredSeconds), hours(r.IdleSeconds)
		}
		if r.Jobs > r.BackgroundJobs {
			line[7], line[8] = number(r.WaitMedianSeconds), number(r.WaitP95Seconds)
		}
		_ = out.Write(line)
	}
	out.Flush()
	return out.Error()
}
