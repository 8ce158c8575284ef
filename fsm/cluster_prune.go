package fsm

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
			v.byUserEnd.tree.Ascend(namedKey{h.user, firstOrder}, func(k namedKey) bool {
				if k.name == h.user { // all of its jobs may be spared
					oldest = k.Number
				}
				return false
			})
		}
	}
	return oldest
}
