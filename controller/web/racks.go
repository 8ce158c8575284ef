package web

import (
	"cmp"
	"net/url"
	"slices"

	"rcd/model"
	"rcd/wire"
)

// rackGroup is a rack with the hosts that a page shows. Name is "" for the hosts without a rack.
type rackGroup struct {
	Name               string
	Hosts              []hostGroup
	Total, Unreachable int // hosts, also those that the page does not show
}

// byRack groups the shown hosts by rack, and counts all hosts of these racks.
func byRack(shown, all []hostGroup) (racks []rackGroup) {
	for _, h := range slices.SortedStableFunc(slices.Values(shown), func(a, b hostGroup) int { return model.CompareRacks(a.Rack, b.Rack) }) {
		if len(racks) == 0 || !model.SameRack(racks[len(racks)-1].Name, h.Rack) {
			racks = append(racks, rackGroup{Name: h.Rack})
		}
		last := &racks[len(racks)-1]
		last.Hosts = append(last.Hosts, h)
	}
	for _, h := range all {
		if i := slices.IndexFunc(racks, func(r rackGroup) bool { return model.SameRack(r.Name, h.Rack) }); i >= 0 {
			racks[i].Total++
			if h.State == wire.HostUnreachable {
				racks[i].Unreachable++
			}
		}
	}
	return racks
}

// rackLink returns the address of a rack in the list of devices.
func rackLink(rack string) string { return "/devices#rack-" + url.PathEscape(model.RackKey(rack)) }

// lanesByRack sorts the lanes of a timeline by rack and host. headings has the name of the rack at the index of
// its first lane, and is empty unless the lanes are in different racks.
func lanesByRack(lanes []wire.DeviceTimeline) (sorted []wire.DeviceTimeline, headings map[int]string) {
	sorted = slices.SortedStableFunc(slices.Values(lanes), func(a, b wire.DeviceTimeline) int {
		x, _ := model.SplitDeviceID(a.DeviceID)
		y, _ := model.SplitDeviceID(b.DeviceID)
		return cmp.Or(model.CompareRacks(a.Rack, b.Rack), cmp.Compare(x, y))
	})
	if len(sorted) == 0 || model.SameRack(sorted[0].Rack, sorted[len(sorted)-1].Rack) {
		return sorted, nil
	}
	headings = map[int]string{}
	for i, lane := range sorted {
		if i == 0 || !model.SameRack(lane.Rack, sorted[i-1].Rack) {
			headings[i] = model.RackTitle(lane.Rack)
		}
	}
	return sorted, headings
}
