package staterows

import (
	"slices"

	"rcd/wire"
)

// Of returns the rows that GET /v1/ps must list for a state. The rows share memory with s.
func Of(s *wire.State, q wire.RowQuery) *wire.JobRows {
	arrays := map[string]*wire.Array{}
	if q.ByArray {
		for i := range s.Arrays {
			arrays[s.Arrays[i].ID] = &s.Arrays[i]
		}
	}
	started := map[string][]wire.JobRow{}
	for i := range s.Jobs {
		if j := &s.Jobs[i]; arrays[j.Array] != nil && selects(&q, j, false) {
			started[j.Array] = append(started[j.Array], j.Row(wire.RowsBrief))
		}
	}
	for i := range s.Queued {
		if j := &s.Queued[i]; len(j.Claim) > 0 && arrays[j.Array] != nil && selects(&q, j, true) {
			started[j.Array] = append(started[j.Array], wire.JobRow{Claim: j.Claim, ExpectedStart: new(s.ExpectedStarts[j.ID])})
		}
	}
	out := &wire.JobRows{Rows: []wire.JobRow{}}
	joined, submitters := map[*wire.Array]bool{}, map[string]bool{}
	add := func(j *wire.Job, queued bool, place int) {
		array := arrays[j.Array]
		if !selects(&q, j, queued) || joined[array] {
			return
		}
		row := j.Row(q.Detail)
		row.QueuePlace = place
		if start, ok := s.ExpectedStarts[j.ID]; ok && (start.Latest != nil || q.Detail == wire.RowsFull) {
			row.ExpectedStart = &start
		}
		if array != nil {
			row, joined[array] = array.Row(&row, started[j.Array], q.Detail), true
		}
		outsideQueue := q.InQueue && place == 0
		alreadyListed := q.BySubmitter && submitters[j.Submitter]
		if outsideQueue || alreadyListed {
			return
		}
		submitters[j.Submitter] = true
		if q.Limit > 0 && len(out.Rows) == q.Limit {
			out.More++
		} else {
			out.Rows = append(out.Rows, row)
		}
	}
	for i := range s.Jobs {
		add(&s.Jobs[i], false, 0)
	}
	places := map[string]int{}
	for i := range s.Queued {
		if j := &s.Queued[i]; len(j.Gates) == 0 {
			places[j.DeviceID]++
			add(j, true, places[j.DeviceID])
		} else {
			add(j, true, 0)
		}
	}
	return out
}

// selects reports whether a job matches the Submitter, Name, IDs, Except and ForDevice filters.
func selects(q *wire.RowQuery, j *wire.Job, queued bool) bool {
	switch {
	case q.Submitter != "" && j.Submitter != q.Submitter, q.Name != "" && j.Name != q.Name:
		return false
	case len(q.IDs) > 0 && !slices.Contains(q.IDs, j.ID), q.Except != "" && j.Submitter == q.Except:
		return false
	}
	return q.ForDevice == "" || (queued && q.MayUse(j.DeviceID, j.NoGPU))
}
