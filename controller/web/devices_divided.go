package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// The list of all devices has one row for each divided GPU, because a cluster can have many thousands
// of parts. The page of a host shows each part.

// dividedGPU summarizes the parts of a GPU that match the page's filter.
type dividedGPU struct {
	Host, Name string
	Summary    string   // such as "4 parts: 1 free, 3 busy"
	Users      []string // of its jobs and holds, sorted
}

// splitDivided separates the parts of each GPU that has several among devices. It returns a row for each
// of these GPUs, and the other devices.
func splitDivided(devices []wire.DeviceView) (rows []deviceGroup, others []wire.DeviceView) {
	parts := map[string][]*wire.DeviceView{}
	for i := range devices {
		if d := &devices[i]; d.PartOf != "" {
			parts[d.PartOf] = append(parts[d.PartOf], d)
		}
	}
	for i := range devices {
		switch d := &devices[i]; {
		case len(parts[d.PartOf]) < 2:
			others = append(others, *d)
		case parts[d.PartOf][0] == d:
			rows = append(rows, rowOfParts(parts[d.PartOf]))
		}
	}
	return rows, others
}

func rowOfParts(parts []*wire.DeviceView) deviceGroup {
	g := &dividedGPU{}
	g.Host, g.Name = model.SplitDeviceID(parts[0].PartOf)
	var states []wire.Availability
	count := map[wire.Availability]int{}
	for _, d := range parts {
		a := wire.AvailabilityOf(d)
		if count[a]++; count[a] == 1 {
			states = append(states, a)
		}
		if d.Holder != "" {
			g.Users = append(g.Users, d.Holder)
		}
	}
	slices.Sort(states)
	slices.Sort(g.Users)
	g.Users = slices.Compact(g.Users)
	var counts []string
	for _, a := range states {
		counts = append(counts, fmt.Sprintf("%d %s", count[a], a.Text()))
	}
	g.Summary = textfmt.Count(len(parts), "part") + ": " + strings.Join(counts, ", ")

	row := deviceGroup{Divided: g, Devices: []deviceLine{{ID: parts[0].PartOf}}}
	row.State = states[0]
	// The row has the color of the first of these states that a part is in.
	for _, a := range []wire.Availability{wire.DeviceQuarantined, wire.DeviceFree, wire.DeviceBusy} {
		if count[a] > 0 {
			row.State = a
			break
		}
	}
	return row
}

// showWith calls show, then adds the rows of divided GPUs.
func (h *hostGroup) showWith(divided []deviceGroup, a activity, now time.Time) {
	h.show(a, now)
	h.Groups = append(h.Groups, divided...)
	slices.SortStableFunc(h.Groups, func(x, y deviceGroup) int { return compareDevices(x.Devices[0].ID, y.Devices[0].ID) })
}
