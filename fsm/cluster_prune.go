package fsm

import "rcd/internal/sorted"

// From levelTransfers, finished transfers (model.JobSpec.IsTransfer) use only the history space
// that other jobs leave free. A client reads its transfer's remaining data and outcome after the
// transfer ends, so recent transfers are retained briefly even if the history is full.
const (
	levelTransfers     = 7
	recentTransferMS   = minuteMS
	maxRecentTransfers = 1000
)

// exceedsHistory reports whether the given finished-job totals exceed a history limit. rows must
// include the jobs that are exempt from pruning (see isSpared), which are subtracted here.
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
		// Only recent transfers remain. Remove them from the indexes until this function returns,
		// so that they do not count toward their owners' shares of the history.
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

// largestHistories returns the history resource to prune by, and the users who hold the most of it.
// Their jobs are considered for pruning first.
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

// jobToPrune returns the next finished job to delete, which is normally oldest. If oldest has not
// expired and the largest user holds over a quarter of the history, it returns that user's oldest
// job instead. One user therefore cannot displace everyone else's history.
func (v *View) jobToPrune(oldest uint64, r resource, largest []holder) uint64 {
	if v.UptimeMS()-v.jobs.get(oldest).EndUptimeMS > v.settings.FinishedAgeMS {
		return oldest
	}
	most := v.held.total[r] / 4
	for _, h := range largest {
		if own := v.held.of(h.user)[r]; own > most {
			most = own
			sorted.SetTree(v.byUserEnd.tree).Ascend(namedKey{h.user, firstOrder}, func(k namedKey) bool {
				if k.name == h.user { // all of the user's jobs may be exempt from pruning
					oldest = k.Number
				}
				return false
			})
		}
	}
	return oldest
}
