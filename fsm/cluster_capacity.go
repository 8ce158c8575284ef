package fsm

import (
	"maps"
	"slices"

	"rcd/model"
)

// Capacity is the total time for which devices existed in a period. The usage table stores only
// changes in the device count, so an unchanged host needs no rows. Past capacity is computed
// backward from the current count and those changes.

// capacityOf returns 1 if a device counts toward capacity, and otherwise 0. Quarantined devices
// count, as do leased devices that their host no longer declares. A part counts as one device, as in
// usage. A blocked device does not count, because the device that it replaces still does.
func capacityOf(d *model.Device) int64 {
	if d == nil || d.IsSlot() || d.BlockedBy != "" {
		return 0
	}
	if d.Absent && d.Lease == 0 {
		return 0
	}
	return 1
}

// countCapacity records a change in a host's device count. old is nil for a new device, and now is
// nil for a deleted one.
func (t *txn) countCapacity(old, now *model.Device) {
	added := capacityOf(now) - capacityOf(old)
	if added == 0 || t.meta.Feature < levelCapacity {
		return
	}
	if now == nil {
		now = old
	}
	day := t.NowMS() / dayMS
	t.countUsage(model.Usage{Day: day, Devices: added, DeviceMS: added * ((day+1)*dayMS - t.NowMS())}, model.UsageCapacity, now.Host)
}

// beginCapacity marks capacity as unknown through today when a cluster with existing devices or
// usage first reaches levelCapacity. earlier is the previous feature level.
func (t *txn) beginCapacity(earlier uint32) {
	if earlier < levelCapacity && t.meta.Feature >= levelCapacity && t.devices.len()+t.usage.len() > 0 {
		t.countUsage(model.Usage{Day: t.NowMS() / dayMS}, model.UsageCapacityBegins, "")
	}
}

// Capacity is the time for which devices have existed in a period, summed over the devices. It is
// empty if that is not known for the whole period.
type Capacity struct {
	TotalMS int64
	HostMS  map[string]int64 // by host, including retired hosts; never nil
	// KnownFromMS is the start of the first day with known capacity. It is set only if the period
	// begins before that day, and is 0 if the cluster does not record capacity yet.
	KnownFromMS int64
}

// Capacity returns the capacity from the start of the day of fromMS until nowMS. Its cost grows with
// the devices and the rows of usage since that day. The caller owns the map.
func (v *View) Capacity(fromMS, nowMS int64) Capacity {
	nowMS = max(nowMS, v.NowMS())
	first := max(fromMS, 0) / dayMS
	periodMS := nowMS - first*dayMS
	c := Capacity{HostMS: map[string]int64{}}
	if v.meta.Feature < levelCapacity || periodMS <= 0 {
		return c
	}
	add := func(host string, ms int64) {
		c.TotalMS += ms
		if c.HostMS[host] += ms; c.HostMS[host] == 0 {
			delete(c.HostMS, host)
		}
	}
	// Assume that today's devices existed throughout, then correct for each recorded change.
	for _, d := range v.devices.scan {
		add(d.Host, capacityOf(d)*periodMS)
	}
	for _, u := range v.usage.from(usageKey(first, 0, "")) {
		switch u.By {
		case model.UsageCapacityBegins:
			return Capacity{HostMS: map[string]int64{}, KnownFromMS: (u.Day + 1) * dayMS}
		case model.UsageCapacity: // until the end of that day, the added devices count only in part
			add(u.Name, u.DeviceMS-u.Devices*(u.Day+1-first)*dayMS)
		}
	}
	return c
}

// CapacityBetween is like Capacity for a period ending at untilMS, which must be the start of a day
// or later than nowMS.
func (v *View) CapacityBetween(fromMS, untilMS, nowMS int64) Capacity {
	c := v.Capacity(fromMS, nowMS)
	if c.KnownFromMS != 0 || untilMS > nowMS {
		return c
	}
	later := v.Capacity(untilMS, nowMS)
	c.TotalMS -= later.TotalMS
	for _, host := range slices.Sorted(maps.Keys(later.HostMS)) {
		c.HostMS[host] -= later.HostMS[host]
		if c.HostMS[host] == 0 {
			delete(c.HostMS, host)
		}
	}
	return c
}
