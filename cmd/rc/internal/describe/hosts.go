package describe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// clockShown is the difference from which on a clock is shown. At 2 s, the cluster raises an alarm.
const clockShown = time.Second

// HostListing defines the columns of a list of hosts; now is the current time.
func HostListing(now time.Time, hosts []wire.Host) table.Listing[wire.Host] {
	return hostListing(now, hosts, nil)
}

// hostListing is HostListing with the disks of the hosts, by name.
func hostListing(now time.Time, hosts []wire.Host, storage map[string]*wire.HostStorage) table.Listing[wire.Host] {
	notes := func(h wire.Host, show func(string) string) string {
		var notes []string
		if h.Refusal != "" {
			notes = append(notes, "agent rejected: "+h.Refusal)
		}
		if h.Drain != nil && h.Drain.Reason != "" {
			notes = append(notes, show(h.Drain.Reason))
		}
		notes = append(notes, lowDiskNotes(storage[h.Name])...)
		notes = append(notes, inabilityNotes(h, show)...)
		if h.Through != "" {
			notes = append(notes, "through "+h.Through)
		}
		if offset := time.Duration(h.ClockMS) * time.Millisecond; offset.Abs() >= clockShown {
			notes = append(notes, fmt.Sprintf("clock %+.1f s", offset.Seconds()))
		}
		for _, full := range []bool{true, false} {
			if note := outsideOfHost(h.UsedOutside, full, show); note != "" {
				notes = append(notes, note)
			}
		}
		return strings.Join(notes, ", ")
	}
	state := func(h wire.Host, show func(string) string) string {
		return human.WithNote(string(h.State), notes(h, show))
	}
	// If any disk is low on space, the free space column matters more than the version and shares
	// columns.
	lowDisk := slices.ContainsFunc(hosts, func(h wire.Host) bool { return storage[h.Name].Trouble() != "" })
	l := table.Listing[wire.Host]{
		Short: func(h wire.Host) (map[string]string, string) {
			cells := map[string]string{"STATE": human.WithNote(string(h.State), storage[h.Name].Trouble()), "SHARES": h.Shares}
			if h.Shares == allShares {
				cells["SHARES"] = "all"
			}
			return cells, notes(h, human.Whole)
		},
		Name: func(h wire.Host) string { return h.Name },
		State: func(h wire.Host) string {
			if h.Impaired(storage[h.Name].Trouble()) {
				return table.StateImpaired
			}
			return string(h.State)
		},
		Columns: []table.Column[wire.Host]{
			{Heading: "HOST", In: table.AllTables, Cell: func(h wire.Host) string { return h.Name }},
			{Heading: "GROUP", In: table.AllTables, OmitEmpty: true, Cell: func(h wire.Host) string { return h.Group }},
			{Heading: "STATE", In: table.NarrowOnly, Cell: func(h wire.Host) string { return state(h, human.Brief) }},
			{Heading: "STATE", In: table.WideOnly, Cell: func(h wire.Host) string { return state(h, human.Whole) }},
			{Heading: "LAST CONTACT", In: table.AllTables, Cell: func(h wire.Host) string {
				return lastContact(h.LastContactUnknown, human.Ago(&h.LastContactAt, now))
			}},
			{Heading: "DEVICES", In: table.NarrowOnly, Cell: wire.Host.DeviceCount},
			{Heading: "DEVICES", In: table.WideOnly, Cell: func(h wire.Host) string { return textfmt.DeviceRanges(h.Devices) }},
			{Heading: "JOBS", In: table.NarrowOnly, Cell: func(h wire.Host) string { return strconv.Itoa(len(h.Jobs)) }},
			{Heading: "JOBS", In: table.WideOnly, Cell: func(h wire.Host) string { return strings.Join(h.Jobs, ",") }},
			{Heading: "VERSION", In: table.AllTables, Droppable: lowDisk, Cell: func(h wire.Host) string { return h.Version }},
		},
	}
	if slices.ContainsFunc(hosts, func(h wire.Host) bool { return h.Shares != "" }) {
		l.Columns = append(l.Columns, table.Column[wire.Host]{Heading: "SHARES", In: table.AllTables, Droppable: lowDisk, Cell: sharesText})
	}
	if slices.ContainsFunc(hosts, func(h wire.Host) bool { return len(h.Accounts) > 0 }) {
		l.Columns = append(l.Columns, table.Column[wire.Host]{Heading: "ACCOUNT", In: table.AllTables, Cell: func(h wire.Host) string { return strings.Join(h.Accounts, ",") }})
	}
	if len(storage) > 0 {
		l.Columns = append(l.Columns, diskColumns(storage, !lowDisk)...)
	}
	if slices.ContainsFunc(hosts, func(h wire.Host) bool { return h.Rack != "" }) {
		l.Columns = slices.Insert(l.Columns, 1, table.Column[wire.Host]{Heading: "RACK", In: table.AllTables, Cell: func(h wire.Host) string { return h.Rack }})
		l.Groups = &table.Groups[wire.Host]{
			Column:  "RACK",
			Compare: func(a, b wire.Host) int { return model.CompareRacks(a.Rack, b.Rack) },
			Title:   func(h wire.Host) string { return model.RackTitle(h.Rack) },
		}
	}
	return l
}

// allShares is the label of a host that enforces each share.
const allShares = "cpu+memory+pids"

func sharesText(h wire.Host) string {
	if h.Shares == model.SharesNone {
		return "none enforced"
	}
	return h.Shares
}

// outsideOfHost describes the full or the other devices of a host that processes without a lease use, or returns "";
// show is brief or whole.
func outsideOfHost(uses []wire.OutsideUse, full bool, show func(string) string) string {
	var names, processes []string
	for _, use := range uses {
		if use.Full != full {
			continue
		}
		_, name := model.SplitDeviceID(use.DeviceID)
		names = append(names, name)
		if !slices.Contains(processes, use.Process) {
			processes = append(processes, use.Process)
		}
	}
	if names == nil {
		return ""
	}
	text := textfmt.DeviceRanges(names)
	if full {
		text += " " + wire.DeviceFull.Text() + ":"
	}
	return text + " " + OutsideNote(strings.Join(processes, ", "), show)
}

// lastContact returns age, the time since a host's last contact, or "unknown" if unknown is set.
func lastContact(unknown bool, age string) string {
	if unknown {
		return "unknown"
	}
	return age
}
