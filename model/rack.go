package model

import "iter"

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
