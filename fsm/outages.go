package fsm

import (
	"cmp"
	"slices"

	"rcd/model"
)

// shortestOutageMS is the minimum duration of a recorded outage. Shorter ones, such as the restart of an
// agent, would replace those that matter.
const shortestOutageMS = 60_000

// updateOutages records when a device has left the pool or returned to it. Call it before the device is
// stored.
func (t *txn) updateOutages(d *model.Device) {
	last := len(d.Outages) - 1
	out, open := !d.InPool(), last >= 0 && d.Outages[last].EndMS == 0
	switch {
	case !out && !open:
		return
	case out && !open:
		list := d.Outages[max(0, len(d.Outages)-model.MaxOutages+1):]
		d.Outages = append(slices.Clone(list), model.Outage{StartMS: t.NowMS(), Reason: outageReason(d)})
		return
	}
	now := d.Outages[last]
	if out {
		now.Reason = cmp.Or(outageReason(d), now.Reason)
	} else {
		now.EndMS = t.NowMS()
	}
	switch {
	case now == d.Outages[last]:
	case !out && now.EndMS-now.StartMS < shortestOutageMS:
		d.Outages = slices.Clone(d.Outages[:last])
	default:
		d.Outages = append(slices.Clone(d.Outages[:last]), now)
	}
}

// outageReason returns why a device is out of the pool, for display.
func outageReason(d *model.Device) string {
	switch {
	case d.State == model.DeviceUnhealthy:
		return cmp.Or(d.Detail, d.Reason.String())
	case d.Absent:
		return "its host does not declare it"
	case d.Drain != nil:
		return cmp.Or(d.Drain.Reason, "the host is drained")
	case d.BlockedBy != "" && d.State == model.DeviceReady:
		return "an earlier job still used its GPU"
	}
	return "no contact with its host"
}
