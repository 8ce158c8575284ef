package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// checkUses checks what the processes of jobs have written: a device never had processes of two jobs, and no lease
// started twice (laws 1 and 3).
func checkUses(h *History) (found []Violation) {
	last := map[string]Use{} // by device
	for _, u := range h.Uses {
		if u.What == Finish || u.What == Signal {
			continue
		}
		before := last[u.Device]
		switch {
		case u.What == Conflict:
			found = append(found, Violation{Law: 1, Text: fmt.Sprintf("%s started on %s while a process of another job had its lock; the last one was %s", u.Job, u.Device, before.Job)})
			continue
		case u.Lease == before.Lease:
			found = append(found, Violation{Law: 1, Text: fmt.Sprintf("lease l-%d of %s started twice on %s", u.Lease, u.Job, u.Device)})
		case u.Lease < before.Lease:
			found = append(found, Violation{Law: 1, Text: fmt.Sprintf("lease l-%d of %s started on %s after lease l-%d", u.Lease, u.Job, u.Device, before.Lease)})
		}
		last[u.Device] = u
	}
	return found
}

// begun returns the leases with which a process has run.
func (h *History) begun() map[uint64]bool {
	leases := map[uint64]bool{}
	for _, u := range h.Uses {
		leases[u.Lease] = true
	}
	return leases
}

// checkRuns checks that a job ran again only after a requeue, a preemption, a refusal or one of its retries, and
// that each job that has exited had a process (laws 3 and 9).
func checkRuns(h *History) (found []Violation) {
	last := map[string]Use{} // by job
	for _, u := range slices.SortedStableFunc(slices.Values(h.Uses), func(a, b Use) int { return cmp.Compare(a.Lease, b.Lease) }) {
		if before, ok := last[u.Job]; ok && before.Lease != u.Lease && before.Attempt >= u.Attempt {
			found = append(found, Violation{Law: 3, Text: fmt.Sprintf("%s ran twice, with the leases l-%d and l-%d", u.Job, before.Lease, u.Lease)})
		}
		last[u.Job] = u
	}
	submitted, ended, begun := h.submitted(), h.ended(), h.begun()
	for _, j := range h.Jobs {
		allowed := 1 + j.Requeues + j.Preemptions + j.Refusals + j.Unfetched
		if s := submitted[j.ID]; s != nil && s.Retries > 0 {
			allowed += min(s.Retries, h.endingFaults(s.Call, cmp.Or(ended[j.ID], h.Length)))
		}
		if attempt := last[j.ID].Attempt; j.Ended && attempt > allowed {
			found = append(found, Violation{Law: 3, Text: fmt.Sprintf("%s had attempt %d after %d requeues and %d preemptions", j.ID, attempt, j.Requeues, j.Preemptions)})
		}
		if s := submitted[j.ID]; s != nil && !s.Killed && exited(&j) && !begun[j.Lease] {
			found = append(found, Violation{Law: 9, Text: j.ID + " has exited, but no process has used its device"})
		}
	}
	return found
}

// checkRejected checks that a rejected submit has left only its record: no lease and no place in the queue (law 10).
func checkRejected(h *History) (found []Violation) {
	rejected := map[string]bool{}
	for _, mark := range h.Rejected {
		rejected[mark] = true
	}
	for _, j := range h.Jobs {
		if rejected[j.Mark] && (!j.Ended || j.Lease != 0) {
			found = append(found, Violation{Law: 10, Text: fmt.Sprintf("the submit of %s was rejected, but the job stayed in the queue or got a lease; it is %s", j.ID, j.State)})
		}
	}
	return found
}

// checkSubmits checks that each acknowledged submit has created exactly one job, and each other one at most one (laws 2
// and 3).
func checkSubmits(h *History) (found []Violation) {
	if h.Jobs == nil {
		return nil
	}
	jobs := map[string][]string{} // by mark
	for _, j := range h.Jobs {
		if j.Rank == 0 {
			jobs[j.Mark] = append(jobs[j.Mark], j.ID)
		}
	}
	for _, s := range h.Submits {
		step := []Step{{s.Call, s.Return, fmt.Sprintf("client %d submitted %s; it was acknowledged as %s", s.Client, s.Mark, cmp.Or(strings.Join(s.IDs, ", "), "nothing"))}}
		switch have := jobs[s.Mark]; {
		case len(have) > 1:
			found = append(found, Violation{Law: 3, Text: fmt.Sprintf("one request has created the jobs %s", strings.Join(have, ", ")), Steps: step})
		case len(s.IDs) > 0 && len(have) == 0:
			found = append(found, Violation{Law: 2, Text: fmt.Sprintf("the acknowledged job %s does not exist", s.IDs[0]), Steps: step})
		case s.Result != nil && *s.Result == s.Exit && len(have) == 0:
			found = append(found, Violation{Law: 2, Text: "rc run returned the exit code of a job that does not exist", Steps: step})
		case slices.ContainsFunc(s.IDs, func(id string) bool { return id != have[0] }):
			found = append(found, Violation{Law: 3, Text: fmt.Sprintf("the acknowledgements of one request name different jobs; %s exists", have[0]), Steps: step})
		}
	}
	return found
}

// checkOutput checks that each reader has received the output once and in order, or with reported gaps (law 8).
func checkOutput(h *History) (found []Violation) {
	stopped := map[string]bool{} // jobs whose process was ended, by ID and mark
	for _, j := range h.Jobs {
		if !exited(&j) {
			stopped[j.ID], stopped[j.Mark] = true, true
		}
	}
	for _, o := range slices.Concat(h.Outputs, h.OldOutputs) {
		next, missing := 1, 0
		wrong := o.Other != ""
		for _, r := range o.Ranges {
			wrong = wrong || r[0] < next
			if r[0] > next {
				missing++
			}
			next = r[1] + 1
		}
		if next <= o.Want && o.Complete && h.Jobs != nil && !stopped[o.Job] { // an incomplete stream may lack its end
			missing++
		}
		if wrong || missing > o.Gaps {
			found = append(found, Violation{Law: 8, Text: fmt.Sprintf("the output of %s was 1 to %d; its reader received %v, %d reported gaps, complete: %v %s", o.Job, o.Want, o.Ranges, o.Gaps, o.Complete, o.Other)})
		}
	}
	return found
}

// checkOldOutput checks that no output was lost. Law 8 allows a reported gap, but no fault destroys the
// last copy of an output, except that of an earlier attempt.
func checkOldOutput(h *History) []Violation {
	lost := slices.DeleteFunc(slices.Clone(h.OldOutputs), func(o Output) bool { return o.Whole() || h.lostEarlierAttempt(o) })
	if len(lost) == 0 {
		return nil
	}
	first := lost[0]
	return []Violation{{Text: fmt.Sprintf("%d of %d old outputs are no longer complete; that of %s was 1 to %d, and now is %v with %d reported gaps",
		len(lost), len(h.OldOutputs), first.Job, first.Want, first.Ranges, first.Gaps)}}
}

// exited reports whether the process of a job has ended by itself.
func exited(j *Job) bool { return j.State == "succeeded" || j.Code == "exited" }

// Unreachable is the exit code of rc without a response of a controller. The job continues.
const Unreachable = 69

// checkExits checks that an exit code is that of the process, or unknown with a reason (law 9).
func checkExits(h *History) (found []Violation) {
	submitted := h.submitted()
	gaps := map[string]*Output{} // outputs with a reported gap, by mark for the clients that use rc
	for _, o := range h.Outputs {
		if o.Gaps > 0 {
			gaps[o.Job] = &o
		}
	}
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		if s == nil || s.Killed || !j.Ended {
			continue
		}
		exited := exited(&j)
		if s.Result != nil && (*s.Result == Unreachable || j.Rank > 0) {
			continue
		}
		if exited && s.Result != nil && *s.Result != s.Exit && !h.lostOutput(s, &j, gaps[s.Mark]) || !exited && s.Result != nil && (*s.Result == 0 || s.Message == "") {
			found = append(found, Violation{Law: 9, Text: fmt.Sprintf("rc run returned %d for %s, which ended with %s; its process returned %d: %s", *s.Result, j.ID, j.State, s.Exit, s.Message)})
		}
		if s.Result != nil && *s.Result == 0 && gaps[s.Mark] != nil {
			found = append(found, Violation{Law: 9, Text: fmt.Sprintf("rc run returned 0 for %s, although it reported missing output", j.ID)})
		}
		if exited && (j.Exit == nil || *j.Exit != s.Exit) || !exited && j.Code == "" {
			found = append(found, Violation{Law: 9, Text: fmt.Sprintf("%s ended with %s %q, exit code %s; its process returned %d", j.ID, j.State, j.Code, number(j.Exit), s.Exit)})
		}
	}
	return found
}

// outputMissing is the exit code of rc for a job that has succeeded, if a part of its output is missing.
const outputMissing = 125

// lostOutput reports whether rc had to exit with outputMissing: gap, its output with a reported gap or nil, lacks lines, and
// the host of the job was lost before rc ended, or its disk was full. Controllers may have no copy of the last output yet.
func (h *History) lostOutput(s *Submit, j *Job, gap *Output) bool {
	if s.Exit != 0 || *s.Result != outputMissing || len(j.Devices) == 0 || gap == nil {
		return false
	}
	lacks := !slices.Equal(gap.Ranges, [][2]int{{1, gap.Want}}) || len(gap.Records) == 1 // Begin without Finish, or the reverse
	return lacks && slices.ContainsFunc(h.Faults, func(f Fault) bool {
		lost := f.losesHost() && s.Call <= f.End && f.Start+lossAfter <= s.Return
		return (lost || f.fillsDisk(s.Call, s.Return)) && h.Affects(f, hostOf(j.Devices[0]))
	})
}

// lossAfter is the silence of a host after which its jobs can count as lost.
const lossAfter = 18 * time.Second

// losesHost reports whether a fault is long enough that its host can count as lost.
func (f Fault) losesHost() bool { return f.Silent && f.End-f.Start >= lossAfter }

// canEnd reports whether a fault can end a job of its host that was submitted at one time and had ended at
// another. A job that is submitted during a loss of power must survive it.
func (f Fault) canEnd(submitted, ended time.Duration) bool {
	switch {
	case f.Start > ended:
		return false
	case f.Ends || f.losesHost():
		return submitted <= f.End+inFlight
	}
	return f.PowerOff && submitted <= min(f.Start+inFlight, f.End)
}

// endingFaults counts the faults that can end an attempt of a job or prevent its start, on any host.
func (h *History) endingFaults(submitted, ended time.Duration) int {
	return count(h.Faults, func(f Fault) bool { return f.canEnd(submitted, ended) || f.fillsDisk(submitted, ended) })
}

func (h *History) affectsAny(f Fault, hosts []string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool { return h.Affects(f, host) })
}

// fillsDisk reports whether the disk of the host was full at some time of a period.
func (f Fault) fillsDisk(from, to time.Duration) bool {
	return f.DiskFull && f.Start <= to && from <= f.End+inFlight
}

// checkLosses checks that only a fault of its host can end a job whose process continues: the loss of a controller, a connection
// or an agent does not (law 9).
func checkLosses(h *History) (found []Violation) {
	submitted, ended := h.submitted(), h.ended()
	hosts := map[string][]string{}                               // of all ranks, by mark
	finished, notStarted := map[string]bool{}, map[string]bool{} // of any rank, by mark
	for _, j := range h.Jobs {
		finished[j.Mark] = finished[j.Mark] || exited(&j)
		notStarted[j.Mark] = notStarted[j.Mark] || j.Code == "not_started"
		if len(j.Devices) > 0 {
			hosts[j.Mark] = append(hosts[j.Mark], hostOf(j.Devices[0]))
		}
	}
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		if s == nil || s.Killed || !j.Ended || exited(&j) || h.lostItsSource(s, &j) {
			continue
		}
		if j.Code == "preempted" && finished[j.Mark] { // it cannot return without the other rank (docs/reference/attempts.md)
			continue
		}
		until, seen := ended[j.ID]
		if !seen {
			until = h.Length
		}
		if s.Result != nil && *s.Result != Unreachable {
			until = s.Return
		}
		if h.lostItsPart(s, &j, until) {
			continue
		}
		if !slices.ContainsFunc(h.Faults, func(f Fault) bool {
			ends := f.canEnd(s.Call, until) || notStarted[j.Mark] && f.fillsDisk(s.Call, until) // running jobs continue on a full disk
			noHostLeft := j.Refusals > 0 && j.Lease == 0 && f.DiskFull                          // docs/reference/attempts.md
			return ends && (noHostLeft || h.affectsAny(f, hosts[j.Mark]))
		}) {
			found = append(found, Violation{Law: 9, Text: fmt.Sprintf("%s ended as %s (%s) without a fault that ends jobs", j.ID, j.State, j.Code), Steps: []Step{{s.Call, until, "from its submit to its end"}}})
		}
	}
	return found
}

func number(n *int) string {
	if n == nil {
		return "unknown"
	}
	return fmt.Sprint(*n)
}

// checkDigests checks that all controllers, and replays of their logs, have the same lease table at the same index (law
// 5). Indexes continue after the restore of a backup. It reports only the first difference, because the
// later ones follow from it.
func checkDigests(h *History) (found []Violation) {
	at := map[uint64]Digest{}
	for _, d := range h.Digests {
		first, ok := at[d.Index]
		if !ok {
			at[d.Index] = d
		} else if first.Digest != d.Digest {
			return append(found, Violation{Law: 5, Text: fmt.Sprintf("the lease tables at index %d differ: %s has %s, %s has %s", d.Index, first.Node, first.Digest, d.Node, d.Digest)})
		}
	}
	return found
}

// DigestComparisons returns how many digests are compared with that of another controller or replay.
// Each of them counts once for an index.
func (h *History) DigestComparisons() int {
	indexes, digests := map[uint64]bool{}, map[Digest]bool{}
	for _, d := range h.Digests {
		indexes[d.Index], digests[Digest{Node: d.Node, Index: d.Index}] = true, true
	}
	return len(digests) - len(indexes)
}

// within returns the reads that began and ended in a period, in the order of their starts.
func (h *History) within(from, to time.Duration) (some []Read) {
	for _, r := range h.Reads {
		if r.Call > from && r.Return < to {
			some = append(some, r)
		}
	}
	slices.SortStableFunc(some, func(a, b Read) int { return int(a.Call - b.Call) })
	return some
}

// inFlight is how long messages from before a fault can still have an effect, also on a busy machine.
const inFlight = 3 * time.Second

// checkSilence checks that no device becomes ready while its host is silent (law 7). If jobs are queued, reads show only
// its next lease.
func checkSilence(h *History) (found []Violation) {
	type observation struct {
		Read
		Device
	}
	begun := h.begun()
	for _, f := range h.Faults {
		if !f.Silent {
			continue
		}
		out := map[string]observation{} // since which a device is unchanged and not ready
		for _, r := range h.within(f.Start+inFlight, f.End) {
			for _, d := range r.Devices {
				if !h.Affects(f, hostOf(d.ID)) {
					continue
				}
				before, was := out[d.ID]
				change := ""
				if d.State == "ready" {
					change = "became ready"
				} else if d.Lease > before.Lease && (before.State != "busy" || begun[before.Lease]) {
					change = fmt.Sprintf("got lease l-%d", d.Lease)
				}
				switch {
				case was && change != "" && r.Call > before.Return:
					found = append(found, Violation{Law: 7, Text: d.ID + " " + change + " while its host was silent", Steps: []Step{
						{f.Start, f.End, f.Name + " on " + f.Target},
						{before.Call, before.Return, before.Node + " returned that the device was " + before.State},
						{r.Call, r.Return, r.Node + " returned that it " + change},
					}})
					delete(out, d.ID)
				case d.State != "ready" && (!was || change == "" && d != before.Device):
					out[d.ID] = observation{r, d}
				}
			}
		}
	}
	return found
}

// checkHoldoff checks that silence puts no device in quarantine in the holdoff after a change of leadership (law 4).
func checkHoldoff(h *History) (found []Violation) {
	for _, f := range h.Faults {
		if !f.Leader {
			continue
		}
		well := map[string]bool{}
		for _, r := range h.within(f.Start+f.Prepared, f.Start+f.Prepared+h.Holdoff) {
			for _, d := range r.Devices {
				silence := d.Quarantine == "worker_lost" || d.Quarantine == "lease_expired"
				if silence && well[d.ID] {
					found = append(found, Violation{Law: 4, Text: fmt.Sprintf("%s was put in quarantine (%s) within the holdoff of %v", d.ID, d.Quarantine, h.Holdoff), Steps: []Step{
						{f.Start, f.End, f.Name + " on " + f.Target},
						{r.Call, r.Return, r.Node + " returned the quarantine"},
					}})
				}
				well[d.ID] = !silence
			}
		}
	}
	return found
}
