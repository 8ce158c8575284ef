package model

import (
	"iter"
	"strings"
)

// RackLabel is the label with the rack of a device's host. Racks are compared as text.
const RackLabel = "rack"

// RackOf returns the rack of a host, or "", from its devices in the order of their IDs. If they
// disagree, the first one with a rack counts. Devices that the host no longer declares do not count,
// because their labels stay when the host moves.
func RackOf(devices iter.Seq[*Device]) string {
	for d := range devices {
		if rack, _ := d.Label(RackLabel); rack != "" && !d.Absent {
			return rack
		}
	}
	return ""
}

// CompareRacks orders racks for display: by name, and "" last.
func CompareRacks(a, b string) int {
	if a == "" || b == "" {
		return strings.Compare(b, a)
	}
	return strings.Compare(a, b)
}

// RackTitle returns the heading for the hosts of a rack, which may be "".
func RackTitle(rack string) string {
	if rack == "" {
		return "no rack"
	}
	return "rack " + rack
}
