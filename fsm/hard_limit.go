package fsm

// Counted returns how many devices count for the hard limit of each user who has some. The caller owns the map.
func (v *View) Counted() map[string]int64 {
	counted := map[string]int64{}
	for _, d := range v.devices.scan {
		if l := v.leases.get(d.Lease); l != nil && !l.Preemptible && !l.OnOwnHost && !d.IsSlot() {
			counted[l.Holder]++
		}
	}
	return counted
}
