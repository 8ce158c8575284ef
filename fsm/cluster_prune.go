package fsm

import (
	"rcd/fsm/command"
	"rcd/internal/sorted"
	"rcd/model"
	"rcd/scheduler"
)

// From levelTransfers, finished transfers (model.JobSpec.IsTransfer) use only the history space
// that other jobs leave free. A client reads its transfer's remaining data and outcome after the
// transfer ends, so recent transfers are retained briefly even if the history is full.
const (
	levelTransfers     = 7
	recentTransferMS   = minuteMS
	maxRecentTransfers = 1000
)

// isPrunable reports whether a job is finished and may leave the history.
func isPrunable(j *model.Job) bool { return j.State.Terminal() && !isSpared(j) && !isRetained(j) }

// exceedsHistory reports whether the given finished-job totals exceed a history limit. They must
// include the jobs that are exempt from pruning (see isPrunable), which are subtracted here.
func (v *View) exceedsHistory(rows int, bytes int64) bool {
	exempt := int64(v.spared.len()) + v.held.total[heldRetained]
	return int64(rows)-exempt > v.settings.MaxFinished || bytes-v.held.total[heldRetainedBytes] > v.settings.MaxFinishedBytes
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

// prunableJob returns the oldest finished job from a key of byEnd on that is not spared, if a limit is exceeded.
func (v *View) prunableJob(from scheduler.Order) (oldest scheduler.Order, ok bool) {
	rows, bytes := v.byEnd.len(), v.finishedBytes
	apart := v.meta.Feature >= levelTransfers
	if apart {
		rows, bytes = rows-v.transfers.len(), bytes-v.transferBytes
	}
	exceeded := v.exceedsHistory(rows, bytes)
	if v.meta.Feature >= levelRetained {
		return v.oldestPrunable(exceeded)
	}
	sorted.SetTree(v.byEnd.tree).Ascend(from, func(k scheduler.Order) bool {
		if tooOld := v.UptimeMS()-k.At > v.settings.FinishedAgeMS; !exceeded && !tooOld {
			return false
		}
		j := v.jobs.get(k.Number)
		if apart && j.IsTransfer() {
			return true
		}
		oldest, ok = k, !isSpared(j) && (exceeded || !v.leadsToResults(j))
		return !ok
	})
	return oldest, ok
}

// oldestPrunable is prunableJob from levelRetained on. Only jobs without a directory expire, because
// a host may keep a job's results for any length of time.
func (v *View) oldestPrunable(exceeded bool) (oldest scheduler.Order, ok bool) {
	oldest, ok = v.endedBare.tree.Min()
	if ok && v.UptimeMS()-oldest.At > v.settings.FinishedAgeMS {
		return oldest, true
	}
	if !exceeded {
		return oldest, false
	}
	if other, found := v.endedFiles.tree.Min(); found && (!ok || other.Less(oldest)) {
		return other, true
	}
	return oldest, ok
}

// largestHistories returns the history resource to prune by, and the users who hold the most of it.
// Their jobs are considered for pruning first.
func (v *View) largestHistories() (resource, []holder) {
	r := heldFinishedBytes
	if int64(v.byEnd.len())-v.held.total[heldRetained] > v.settings.MaxFinished {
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

// Results can be found only through their job's row, so pruning deletes rows with results last. The
// byWorth index adds one of these values to an uptime in milliseconds, which is far smaller, and so
// sorts by worth and then by age.
const (
	worthHistory int64 = iota << 56
	worthOnHost        // it may have results on its host; a reader of an array also needs the members without any
	worthStored
)

func worthOf(j *model.Job) int64 {
	switch {
	case j.Kind != model.KindJob || !j.HasDirectory() || j.NoResults:
		return worthHistory
	case len(j.Work.Bundles()) == 0:
		return worthOnHost
	}
	return worthStored
}

// leadsToResults reports whether a finished job may have results that have not expired.
func (v *View) leadsToResults(j *model.Job) bool {
	if v.meta.Feature < command.LevelServed || worthOf(j) == worthHistory {
		return false
	}
	return v.meta.Feature >= levelRetained || keptSinceMS(j) >= v.retentionCutoffMS(v.NowMS())
}

// insteadOfResults returns the job to prune in place of one that may have unexpired results. It
// picks the user with the largest history, then the least valuable job in the older half of that
// history, so recently finished jobs are retained.
func (v *View) insteadOfResults(number uint64, r resource, largest []holder) uint64 {
	j := v.jobs.get(number)
	if !v.leadsToResults(j) {
		return number
	}
	user := j.Submitter
	for _, h := range largest {
		if v.held.of(h.user)[r] > v.held.of(user)[r] {
			user = h.user
		}
	}
	first, end := v.byUserEnd.rank(namedKey{user, firstOrder}), v.byUserEnd.rank(namedKey{user, lastOrder})
	if first == end { // all of the user's jobs are exempt from pruning
		return number
	}
	oldest, _ := v.byUserEnd.tree.GetAt(first)
	if !v.leadsToResults(v.jobs.get(oldest.Number)) {
		return oldest.Number
	}
	middle, _ := v.byUserEnd.tree.GetAt((first + end - 1) / 2)
	for _, worth := range []int64{worthHistory, worthOnHost} {
		k, _ := v.byWorth.tree.GetAt(v.byWorth.rank(namedKey{user, scheduler.Order{At: worth}}))
		if k.name == user && !middle.Order.Less(scheduler.Order{At: k.At - worth, Number: k.Number}) {
			return k.Number
		}
	}
	return oldest.Number
}
