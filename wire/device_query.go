package wire

import (
	"slices"
	"strings"

	"rcd/model"
)

// DeviceQuery contains the parameters of GET /v1/devices. The zero value selects all devices.
type DeviceQuery struct {
	Slots  bool   // list CPU slots (capacity for CPU-only jobs) instead of other devices
	Prefix string // a prefix of the device ID
	IDs    []string
	Use    DeviceUse // "": any
	Limit  int       // 0: no limit
}

// DeviceUse filters devices by whether a program outside rc uses them. Either value also excludes
// devices that are not working, have a job, are promised to a queued job, or are on a host that is
// drained for maintenance.
type DeviceUse string

// The values of DeviceUse. They correspond to DeviceCounts.Free and DeviceCounts.UsedOutside.
const (
	UseFree    DeviceUse = "free"
	UseOutside DeviceUse = "outside" // in use by a process outside rc
)

// SelectsID reports whether a device ID from a response matches the Slots, Prefix and IDs filters.
func (q *DeviceQuery) SelectsID(id string) bool {
	return (!q.Slots || model.IsSlot(id)) && strings.HasPrefix(id, q.Prefix) && (len(q.IDs) == 0 || slices.Contains(q.IDs, id))
}

// Selects reports whether a device passes all filters.
func (q *DeviceQuery) Selects(d *DeviceView) bool {
	if q.Use == "" {
		return q.SelectsID(d.Device.ID)
	}
	return AvailabilityOf(d).use() == q.Use && q.SelectsID(d.Device.ID)
}
