package fsm

import (
	"maps"
	"slices"

	"rcd/model"
)

// The capacity is the time for which devices have existed. The table of usage contains only the changes
// of their number, so a host that does not change needs no rows. The capacity since a day follows from
// the present number and the changes since then.

// capacityOf returns 1 for a device that counts as capacity, and else 0. One in quarantine counts, and
// so does one that is no longer declared while a job still uses it.
func capacityOf(d *model.Device) int64 {
	if d == nil || d.IsSlot() {
		return 0
	}
	if d.Absent && d.Lease == 0 {
		return 0
	}
	return 1
}

// countCapacity records the change of a device. old is nil for a new one, and now for a deleted one.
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

// beginCapacity records that the capacity until today is not known, if the rows are of an earlier
// feature level that has not recorded it.
func (t *txn) beginCapacity(earlier uint32) {
	if earlier < levelCapacity && t.meta.Feature >= levelCapacity && t.devices.len()+t.usage.len() > 0 {
		t.countUsage(model.Usage{Day: t.NowMS() / dayMS}, model.UsageCapacityBegins, "")
	}
}

// Capacity is the time for which devices have existed in a period, summed over the devices. It is
// empty if that is not known for the whole period.
type Capacity struct {
	TotalMS int64
	HostMS  map[string]int64 // of the hosts that had devices, also retired ones; never nil
	// KnownFromMS is the start of the first day whose capacity is known, if the period begins
	// earlier. It is 0 if the period does not, or if the cluster records no capacity yet.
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

// CapacityBetween is Capacity until untilMS, which is the start of a day or after nowMS.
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
