package web

import (
	"context"
	"slices"

	"rcd/client"
	"rcd/wire"
)

// The API lists a multi-node job once for each host, and the failure of one rank kills the others.
// This file shows such a job once, with the outcome that rc jobs and rc describe report.

// addRank adds a job to the row of another of its ranks, and reports whether there is such a row.
func addRank(rows []jobRow, j *wire.Job) bool {
	if j.Hosts <= 1 {
		return false
	}
	at := slices.IndexFunc(rows, func(r jobRow) bool { return r.Job.Hosts > 1 && r.Job.FirstRankID() == j.FirstRankID() })
	if at >= 0 {
		rows[at].lowerRanks = append(rows[at].lowerRanks, *j)
	}
	return at >= 0
}

// lacksRanks reports whether a list has omitted some ranks of the row's job.
func (r jobRow) lacksRanks() bool { return 1+len(r.lowerRanks) < r.Job.Hosts }

// joinRanks gives each row of a multi-node job the ID and the outcome of the whole job. If state is
// not "", it removes those of which only a rank has that state.
func (v *visit) joinRanks(ctx context.Context, rows []jobRow, state string) (joined []jobRow) {
	for _, row := range rows {
		if row.Job.Hosts > 1 {
			row.Job = v.wholeJob(ctx, row)
			if state != "" && row.Job.State != state {
				continue
			}
		}
		joined = append(joined, row)
	}
	return joined
}

// wholeJob returns the multi-node job of a row, with the devices of its lowest listed rank.
func (v *visit) wholeJob(ctx context.Context, row jobRow) *wire.Job {
	listed := &client.JoinRanks(append([]wire.Job{*row.Job}, row.lowerRanks...))[0]
	if !row.lacksRanks() {
		return listed
	}
	whole, err := v.Job(ctx, listed.FirstRankID())
	if err != nil { // rank 0 may have left the history
		return listed
	}
	whole.DeviceID, whole.Devices = listed.DeviceID, listed.Devices
	return whole
}

// joinOutcomes replaces the outcome of rank 0 in each event by that of its whole job. It removes the
// event while another rank is still running.
func (v *visit) joinOutcomes(events []happening) (joined []happening) {
	for _, h := range events {
		if h.endOfRank {
			if j, err := v.Job(v.ctx, h.Job); err == nil {
				if !client.Terminal(j) {
					continue
				}
				h.Result, h.Failed = j.Message, stateClass(j.State) == "bad"
			}
		}
		joined = append(joined, h)
	}
	return joined
}
