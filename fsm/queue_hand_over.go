package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// The ranks of a job end within seconds, but in different entries. If each host went to the next job at once, small
// jobs would take it, and a waiting job on several hosts would find them free only through the reservation. So the
// devices of a rank wait briefly for those of the others.

// handOverMS is the longest time for that. It is within the time that each limit allows for the end.
const handOverMS = scheduler.EndAllowanceMS * 2 / 3

// handOverAtMS returns Device.HandOverAtMS for the devices of a rank that has ended and still has its lease, or 0.
func (t *txn) handOverAtMS(j *model.Job) int64 {
	if t.meta.Feature < levelQueue || j.Hosts <= 1 || !t.sched.WaitsForHosts() {
		return 0
	}
	if j.Preemptible || j.KeepS != 0 || !t.hasActiveRank(j) { // claims decide who gets their devices
		return 0
	}
	atMS := t.UptimeMS() + handOverMS
	if freeByMS := t.mustDevice(j.Devices[0]).FreeByMS; freeByMS != 0 {
		atMS = min(atMS, freeByMS)
	}
	if atMS <= t.UptimeMS() {
		return 0
	}
	return atMS
}

func (v *View) hasActiveRank(j *model.Job) bool {
	return slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool { return rank.State.Active() })
}

// handOver frees the devices that wait for a rank, if that was the last one.
func (t *txn) handOver(j *model.Job) {
	if t.meta.Feature < levelQueue || j.Hosts <= 1 || t.hasActiveRank(j) {
		return
	}
	for _, rank := range t.Ranks(j) {
		devices := rank.Devices
		if n := len(rank.Earlier); len(devices) == 0 && n > 0 { // it has returned to the queue
			devices = rank.Earlier[n-1].Devices
		}
		for _, id := range devices {
			if d := t.devices.get(id); d != nil && d.HandOverAtMS != 0 {
				t.endHandOver(*d)
			}
		}
	}
}

// endLateHandOvers frees the devices whose other ranks have not ended in time.
func (t *txn) endLateHandOvers() {
	for _, d := range t.Devices() {
		if d.HandOverAtMS != 0 && d.HandOverAtMS <= t.UptimeMS() {
			t.endHandOver(*d)
		}
	}
}

func (t *txn) endHandOver(d model.Device) {
	d.HandOverAtMS = 0
	t.putDevice(d)
}
