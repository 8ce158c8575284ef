package admin

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/internal/textfmt"
	"rcd/wire"
)

// UsageListing is the table of rc usage, by user or by host.
func UsageListing(by string) table.Listing[wire.UsageRow] {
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

// UsageCSV prints the rows for a spreadsheet, without the total. Unknown values are empty.
func UsageCSV(w io.Writer, by string, rows []wire.UsageRow) error {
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
