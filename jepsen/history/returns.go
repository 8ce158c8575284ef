package history

import (
	"fmt"
	"slices"
	"time"
)

// checkReturns checks that a job returns to the queue only as its client has allowed or requested, and that a job
// that was stopped before it had finished does not count as a success (laws 3, 6 and 9).
func checkReturns(h *History) (found []Violation) {
	submitted, ended := h.submitted(), h.ended()
	requests, stopped := map[string]int{}, map[string]bool{}
	for _, r := range h.Requeues {
		requests[r.Job]++
		stopped[r.Job] = stopped[r.Job] || r.Running
	}
	signalled, finished := h.leasesWith(Signal), h.leasesWith(Finish)
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		if s == nil {
			continue
		}
		add := func(law int, format string, args ...any) {
			found = append(found, Violation{Law: law, Text: j.ID + fmt.Sprintf(format, args...)})
		}
		switch end, seen := ended[j.ID]; {
		case j.Preemptions > 0 && !s.Preemptible:
			add(6, " was preempted, and is not preemptible")
		case seen && end-s.Call < time.Duration(j.Preemptions-h.drains(s.Call, end))*h.PreemptAfter:
			add(6, " was preempted %d times within %v, and may run for %v each time", j.Preemptions, end-s.Call, h.PreemptAfter)
		case !s.Requeue && j.Ended && j.Requeues > requests[j.ID] && seen:
			add(3, " was requeued %d times after %d requests", j.Requeues, requests[j.ID])
		case stopped[j.ID] && exited(&j) && j.Requeues == 0:
			add(2, " has ended without the requeue that was acknowledged")
		case j.State == "succeeded" && signalled[j.Lease] && !finished[j.Lease]:
			add(9, " has succeeded, but its process had only saved its state after the signal")
		}
	}
	return found
}

// drains counts the drains in a period. Each preempts the jobs of its host at once.
func (h *History) drains(from, to time.Duration) (n int) {
	for _, f := range h.Faults {
		if f.Drain && f.Start <= to && from <= f.End {
			n++
		}
	}
	return n
}

// leasesWith returns the leases under which a process has written a line.
func (h *History) leasesWith(what string) map[uint64]bool {
	leases := map[uint64]bool{}
	for _, u := range h.Uses {
		if u.What == what {
			leases[u.Lease] = true
		}
	}
	return leases
}

// wrongClaim describes a job that waits for claimed devices which are all free, or of which one has a job that cannot
// be preempted. Otherwise it returns "".
func wrongClaim(r Read) string {
	for _, w := range r.Waiting {
		claimed := r.where(func(d Device) bool { return d.Claimed == w.Job })
		switch {
		case len(claimed) == 0:
		case !slices.ContainsFunc(claimed, func(d Device) bool { return d.Job != "" }):
			return fmt.Sprintf("%s waited while its claimed devices were free: %s", w.Job, names(claimed))
		case !w.Kept && slices.ContainsFunc(claimed, func(d Device) bool { return d.Job != "" && !d.Preemptible && !d.Yields }):
			return fmt.Sprintf("%s had claimed %s, and one had a job that is not preemptible", w.Job, names(claimed))
		}
	}
	return ""
}

// checkKept checks that the devices of a failed job go to its hold and from there to the next job, with no other
// lease in between and no longer time limit (law 6).
func checkKept(h *History) (found []Violation) {
	submitted, periods, jobs := h.submitted(), h.periods(), map[string]Job{}
	for _, j := range h.Jobs {
		jobs[j.ID] = j
	}
	for _, j := range h.Jobs {
		add := func(format string, args ...any) {
			found = append(found, Violation{Law: 6, Text: j.ID + fmt.Sprintf(format, args...)})
		}
		s := submitted[j.ID]
		shouldKeep := s != nil && s.Keep && j.State == "failed" && exited(&j)
		if shouldKeep && j.KeptBy == "" && j.NotKept == "" {
			add(" has failed, and its devices were not kept")
		}
		before, known := jobs[j.Inherits]
		if !known || j.Lease == 0 || before.Lease == 0 {
			continue
		}
		if j.Serves || before.Serves { // services keep devices by other rules, which the simulator checks
			continue
		}
		failed := before
		if earlier, ok := jobs[before.Inherits]; ok && before.KeptBy == "" { // before is the hold
			failed = earlier
		}
		between := func(p period) bool { return before.Lease < p.lease && p.lease < j.Lease }
		switch s := submitted[failed.ID]; {
		case s == nil || !s.Keep || failed.State != "failed":
			add(" has got the devices of %s, which has not failed or not requested that", failed.ID)
		case j.Lease <= before.Lease || !slices.Equal(j.Devices, before.Devices):
			add(" does not have the devices of %s under a lease of its own", before.ID)
		case slices.ContainsFunc(periods[j.Devices[0]], between):
			add(" has got the devices of %s after another job", before.ID)
		case failed.Limit != 0 && (j.Limit == 0 || j.Limit > failed.Limit):
			add(" has the time limit %v, and the failed job %s had %v", j.Limit, failed.ID, failed.Limit)
		}
	}
	return found
}

// Returns counts the preemptions and requeues of all jobs, the holds of failed jobs, and the jobs that took them over.
func (h *History) Returns() (preemptions, requeues, holds, takeovers int) {
	for _, j := range h.Jobs {
		preemptions, requeues = preemptions+j.Preemptions, requeues+j.Requeues
		if j.KeptBy != "" {
			holds++
		}
		if j.Inherits != "" && !j.Serves {
			takeovers++
		}
	}
	return preemptions, requeues, holds, takeovers - holds
}
