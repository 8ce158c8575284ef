package wire

import (
	"fmt"
	"strings"

	"rcd/model"
)

// Availability tells users whether a device is free and, if not, why. Later versions may add
// values.
type Availability string

// A device's availability is the first of these values that applies.
const (
	DeviceQuarantined Availability = "quarantined"
	DeviceUndeclared  Availability = "undeclared" // its host's agent no longer reports it
	DeviceNoContact   Availability = "no_contact" // its host is unreachable; a job may still be running
	DeviceBusy        Availability = "busy"
	DeviceDrained     Availability = "drained"
	DeviceClaimed     Availability = "claimed"      // promised to a queued job, or an earlier job must end first
	DeviceDisplay     Availability = "display_card" // a display GPU, which jobs must request by name or model
	DeviceFull        Availability = "full"         // programs outside rc use most of its memory
	DeviceUsedOutside Availability = "used_outside" // a program outside rc uses it
	DeviceForeign     Availability = "foreign"      // its host belongs to a group that the user is not in
	DeviceReserved    Availability = "reserved"     // saved for a queued job that needs several devices
	DeviceFree        Availability = "free"
)

// Availabilities returns all values, in the order in which summaries list them.
func Availabilities() []Availability {
	return []Availability{
		DeviceFree, DeviceBusy, DeviceReserved, DeviceClaimed, DeviceForeign, DeviceFull, DeviceUsedOutside,
		DeviceDisplay, DeviceDrained, DeviceNoContact, DeviceUndeclared, DeviceQuarantined,
	}
}

// AvailabilityOf returns the availability of a device, and is the only place that defines the
// rules. A controller calls it to set DeviceView.Availability. It returns that field if it is set.
func AvailabilityOf(d *DeviceView) Availability {
	silent := d.Device.State == model.DeviceUnknown.String()
	switch {
	case d.Availability != "":
		return d.Availability
	case d.Device.State == model.DeviceUnhealthy.String():
		return DeviceQuarantined
	case silent && d.NotDeclared:
		return DeviceUndeclared
	case silent:
		return DeviceNoContact
	case d.Device.State != model.DeviceReady.String() || d.JobID != "":
		return DeviceBusy
	case d.Drain != nil:
		return DeviceDrained
	case d.ClaimedFor != "" || d.AwaitsRanks || d.BlockedBy != "":
		return DeviceClaimed
	case d.Display:
		return DeviceDisplay
	case d.Full:
		return DeviceFull
	case d.UsedOutside != "":
		return DeviceUsedOutside
	case d.Foreign:
		return DeviceForeign
	case d.ReservedFor != "":
		return DeviceReserved
	}
	return DeviceFree
}

// Text returns a phrase for display, which can follow "it is" or a number.
func (a Availability) Text() string {
	switch a {
	case DeviceQuarantined:
		return "out of service"
	case DeviceNoContact:
		return "without contact"
	case DeviceUsedOutside:
		return "used outside rc"
	case DeviceForeign:
		return "for another group"
	case DeviceDisplay:
		return "for display"
	}
	return strings.ReplaceAll(string(a), "_", " ")
}

// use returns the DeviceQuery.Use filter that selects devices with availability a, or "" if no
// filter does.
func (a Availability) use() DeviceUse {
	switch a {
	case DeviceFree, DeviceReserved, DeviceForeign:
		return UseFree
	case DeviceUsedOutside, DeviceFull:
		return UseOutside
	}
	return ""
}

// Add adds one device with availability a to the counts.
func (n *DeviceCounts) Add(a Availability) {
	n.Total++
	switch a.use() {
	case UseFree:
		n.Free++
	case UseOutside:
		n.UsedOutside++
	}
	switch a {
	case DeviceQuarantined:
		n.OutOfService++
	case DeviceUndeclared:
		n.OutOfService++
		n.Undeclared++
	case DeviceNoContact:
		n.OutOfService++
		n.NoContact++
	case DeviceBusy:
		n.Busy++
	case DeviceDrained:
		n.Drained++
	case DeviceClaimed:
		n.Claimed++
	case DeviceDisplay:
		n.Display++
	case DeviceFull:
		n.Full++
	case DeviceForeign:
		n.Foreign++
	case DeviceReserved:
		n.Reserved++
	}
}

// Of returns the number of devices with availability a. Unlike the fields of DeviceCounts, these
// numbers do not overlap.
func (n DeviceCounts) Of(a Availability) int {
	switch a {
	case DeviceQuarantined:
		return n.OutOfService - n.Undeclared - n.NoContact
	case DeviceUndeclared:
		return n.Undeclared
	case DeviceNoContact:
		return n.NoContact
	case DeviceBusy:
		return n.Busy
	case DeviceDrained:
		return n.Drained
	case DeviceClaimed:
		return n.Claimed
	case DeviceDisplay:
		return n.Display
	case DeviceFull:
		return n.Full
	case DeviceUsedOutside:
		return n.UsedOutside - n.Full
	case DeviceForeign:
		return n.Foreign
	case DeviceReserved:
		return n.Reserved
	case DeviceFree:
		return n.Free - n.Foreign - n.Reserved
	}
	return 0
}

// Unavailable returns how many devices are not free, and why, such as "3 busy (1 idle)" and "1 drained".
func (n DeviceCounts) Unavailable() (parts []string) {
	for _, a := range Availabilities() {
		if a == DeviceFree || n.Of(a) == 0 {
			continue
		}
		part := fmt.Sprintf("%d %s", n.Of(a), a.Text())
		// Say "unreachable" here. Availability.Text must keep the wording "without contact",
		// because scripts parse it in tables.
		if a == DeviceNoContact {
			part = fmt.Sprintf("%d unreachable", n.Of(a))
		}
		var notes []string
		if a == DeviceBusy && n.Idle > 0 {
			notes = append(notes, fmt.Sprintf("%d idle", n.Idle))
		}
		if a == DeviceBusy && n.Preemptible > 0 {
			notes = append(notes, fmt.Sprintf("%d preemptible", n.Preemptible))
		}
		if notes != nil {
			part += " (" + strings.Join(notes, ", ") + ")"
		}
		parts = append(parts, part)
	}
	return parts
}
