package fsm

import "rcd/model"

// BlockedText says what a device with BlockedBy waits for, as a phrase that can follow its ID. It
// returns "" for any other device.
func (v *View) BlockedText(d *model.Device) string {
	old := v.devices.get(d.BlockedBy)
	if old == nil {
		return ""
	}
	l := v.leases.get(old.Lease)
	return "waits for " + v.ownedJob(l.Holder, l.Jobs[0]) + " on " + old.ID + ", which uses the same GPU"
}
