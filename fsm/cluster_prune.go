package fsm

import "rcd/internal/sorted"

// From levelTransfers on, transfers (model.JobSpec.IsTransfer) use only the room that jobs leave in the history.
// The client of a transfer reads its last data and its result after the end, so the newest ones stay
// for a moment even without room.
const (
	levelTransfers     = 7
	recentTransferMS   = minuteMS
	maxRecentTransfers = 1000
)

// exceedsHistory reports whether so many finished jobs, which include the spared ones, exceed a limit.
func (v *View) exceedsHistory(rows int, bytes int64) bool {
	return int64(rows-v.spared.len()) > v.settings.MaxFinished || bytes > v.settings.MaxFinishedBytes
}

func (v *View) historyOverflows() bool { return v.exceedsHistory(v.byEnd.len(), v.finishedBytes) }

// prunableTransfer returns the number of the transfer to delete next, or 0.
func (v *View) prunableTransfer() uint64 {
	oldest, ok := v.transfers.tree.Min()
	if !ok || v.meta.Feature < levelTransfers {
		return 0
	}
	age := v.UptimeMS() - oldest.At
	recent := age < recentTransferMS && v.transfers.len() <= maxRecentTransfers
	if age > v.settings.FinishedAgeMS {
		return oldest.Number
	}
	if !recent && v.historyOverflows() {
		return oldest.Number
	}
	return 0
}

// pruneTransfers deletes up to limit transfers, and returns how many.
func (t *txn) pruneTransfers(limit int) int {
	for deleted := range limit {
		number := t.prunableTransfer()
		if number == 0 {
			return deleted
		}
		t.deleteJob(number)
	}
	return limit
}

// pruneJobs deletes up to limit finished jobs. Call it after pruneTransfers.
func (t *txn) pruneJobs(limit int) {
	if limit > 0 && t.meta.Feature >= levelTransfers && t.historyOverflows() {
		// Only recent transfers are left. They leave the indexes during the choice, because they would
		// count towards the shares of their owners.
		for _, k := range t.transfers.tree.Items() {
			transfer := t.mustJob(k.Number)
			t.indexJob(transfer, nil)
			defer t.indexJob(nil, transfer)
		}
	}
	exceeded, largest := t.largestHistories()
	oldest := firstOrder
	for range limit {
		var ok bool
		oldest, ok = t.prunableJob(oldest)
		if !ok {
			break
		}
		number := t.jobToPrune(oldest.Number, exceeded, largest)
		t.deleteJob(t.insteadOfResults(number, exceeded, largest))
	}
}

// largestHistories returns the users among whom a prune chooses first: the largest holders of the resource
// whose limit is exceeded.
func (v *View) largestHistories() (resource, []holder) {
	r := heldFinishedBytes
	if int64(v.byEnd.len()) > v.settings.MaxFinished {
		r = heldFinished
	}
	if v.meta.Feature < levelFair {
		return r, nil
	}
	return r, v.held.largest(r)
}

// jobToPrune returns the finished job to delete in place of the oldest one: the oldest of the user with
// the most, if that is more than a quarter of all. So one user cannot displace the history of the others.
func (v *View) jobToPrune(oldest uint64, r resource, largest []holder) uint64 {
	if v.UptimeMS()-v.jobs.get(oldest).EndUptimeMS > v.settings.FinishedAgeMS {
		return oldest
	}
	most := v.held.total[r] / 4
	for _, h := range largest {
		if own := v.held.of(h.user)[r]; own > most {
			most = own
			sorted.SetTree(v.byUserEnd.tree).Ascend(namedKey{h.user, firstOrder}, func(k namedKey) bool {
				if k.name == h.user { // all of its jobs may be spared
					oldest = k.Number
				}
				return false
			})
		}
	}
	return oldest
}
