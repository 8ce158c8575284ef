package fsm

import (
	"bytes"
	"cmp"

	"rcd/model"
)

// Rows describes a lease table that is built directly, instead of by applying this version's Raft
// log. It cannot contain leases.
type Rows struct {
	Index              uint64 // of the last entry
	NowNS, UptimeNS    int64  // cluster time and uptime at that entry
	LastJob, LastLease uint64 // the highest numbers that were issued
	Settings           model.Settings
	Jobs               []model.Job
	Devices            []model.Device
	Agents             []model.Agent
	Requests           []model.Request
	Sheets             []model.Sheet
}

// Snapshot returns the rows as a snapshot at the first feature level, before any epoch. The error
// wraps ErrSnapshot or ErrInvariant if they are inconsistent.
func (r *Rows) Snapshot() ([]byte, error) {
	v := emptyView()
	v.index, v.settings = r.Index, r.Settings
	v.meta.Now, v.meta.Uptime, v.meta.LastJob, v.meta.LastLease = r.NowNS, r.UptimeNS, r.LastJob, r.LastLease
	putAll(v.jobs.put, r.Jobs)
	putAll(v.devices.put, r.Devices)
	putAll(v.agents.put, r.Agents)
	putAll(v.requests.put, r.Requests)
	putAll(v.sheets.put, r.Sheets)
	v.seal(new(hasher))
	var data bytes.Buffer
	_, err := (&Snapshot{view: v}).WriteTo(&data)
	m := New(Options{})
	return data.Bytes(), cmp.Or(err, m.Restore(bytes.NewReader(data.Bytes())), m.Check())
}

func putAll[V any](put func(V) (now, old *V), rows []V) {
	for _, row := range rows {
		put(row)
	}
}
