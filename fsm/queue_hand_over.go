package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A multi-node job's ranks finish within seconds of each other, but in different Raft entries. If
// each host were released immediately, small jobs would take it, and a queued multi-node job could
// obtain the hosts only through a reservation. A finished rank's devices therefore stay idle
// briefly while the other ranks finish.

// handOverMS is the longest that devices wait for other ranks. It fits within the allowance that
// the scheduler already makes for a job to end.
const handOverMS = scheduler.EndAllowanceMS * 2 / 3

// handOverAtMS returns the uptime until which a finished rank's devices stay idle, or 0 to release
// them immediately. The rank must still have its lease.
func (t *txn) handOverAtMS(j *model.Job) int64 {
	if t.meta.Feature < levelQueue || j.Hosts <= 1 || !t.sched.WaitsForHosts() {
		return 0
	}
	// Claims decide who receives the devices of preemptible jobs and jobs with --keep.
	if j.Preemptible || j.KeepS != 0 || !t.hasActiveRank(j) {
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

// handOver releases all ranks' waiting devices if j was the last active rank.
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
