//go:build firstformat

package fsm

import (
	"cmp"
	"encoding/json"
	"os"

	"rcd/raftnode/inspect"
)

// Export applies the log entries on stdin to a snapshot ("": none), and returns the lease table.
func Export(snapshot string) (any, error) {
	m := New(Options{})
	if snapshot != "" {
		file, err := os.Open(snapshot)
		if err = cmp.Or(err, m.Restore(file)); err != nil {
			return nil, err
		}
	}
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var e inspect.Entry
		errInput := in.Decode(&e)
		if _, _, err := m.Apply(e.Index, e.Term, e.Data); err != nil {
			return nil, cmp.Or(errInput, err)
		}
	}
	v := m.View()
	return map[string]any{
		"NowNS": v.meta.Now, "UptimeNS": v.meta.Uptime, "LastJob": v.meta.LastJob, "LastLease": v.meta.LastLease, "Settings": v.settings,
		"Jobs": exportRows(&v.jobs), "Devices": exportRows(&v.devices), "Agents": exportRows(&v.agents),
		"Requests": exportRows(&v.requests), "Sheets": exportRows(&v.sheets),
	}, nil
}

func exportRows[K cmp.Ordered, V any](t *table[K, V]) (rows []*V) {
	for _, row := range t.scan {
		rows = append(rows, row)
	}
	return rows
}
