package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// sources returns the jobs with whose results the job starts.
func (s *Submit) sources() []string {
	if s.From != "" {
		return []string{s.From}
	}
	return s.Members
}

// parents returns the jobs that must end before the job starts.
func (s *Submit) parents() []string { return slices.Concat(s.sources(), s.After) }

// run is what the processes of all attempts of a job have written.
type run struct {
	records []Use    // with only Attempt and What, as in Output.Records
	hosts   []string // of the attempts
	first   int      // index in History.Uses of the first line
	finish  int      // and of the last Finish
}

func (r run) lastAttempt() (last int) {
	for _, u := range r.records {
		last = max(last, u.Attempt)
	}
	return last
}

func (h *History) runs() map[string]run {
	runs := map[string]run{}
	for i, u := range h.Uses {
		if u.What == Conflict { // see checkUses
			continue
		}
		r, known := runs[u.Job]
		if !known {
			r.first = i
		}
		if u.What == Finish {
			r.finish = i
		}
		if record := (Use{Attempt: u.Attempt, What: u.What}); !slices.Contains(r.records, record) { // each device has a line
			r.records, r.hosts = append(r.records, record), append(r.hosts, hostOf(u.Device))
		}
		runs[u.Job] = r
	}
	return runs
}

// checkMembers checks that each member of an array that has exited ran to its end, and no member more than once (laws 3
// and 9). A preemption or a failure of the host can repeat an attempt between its last line and its exit.
func checkMembers(h *History) (found []Violation) {
	submitted, ended, runs := h.submitted(), h.ended(), h.runs()
	for _, j := range h.Jobs {
		s, r := submitted[j.ID], runs[j.ID]
		if s == nil || !j.Member || !j.Ended {
			continue
		}
		n := count(r.records, func(u Use) bool { return u.What == Finish })
		until, seen := ended[j.ID]
		if !seen {
			until = h.Length
		}
		faults := count(h.Faults, func(f Fault) bool { return f.canEnd(s.Call, until) && h.affectsAny(f, r.hosts) })
		switch {
		case n == 0 && exited(&j):
			found = append(found, Violation{Law: 9, Text: fmt.Sprintf("the member %s has exited, but never ran to its end", j.ID)})
		case n > 1+j.Preemptions+faults:
			found = append(found, Violation{Law: 3, Text: fmt.Sprintf("the member %s ran to its end %d times", j.ID, n)})
		}
	}
	return found
}

// checkSteps checks that a job started after the processes of its parents had finished, and only if those of After have
// succeeded (law 6). The process of a parent that was lost may still run. checkResults checks the files.
func checkSteps(h *History) (found []Violation) {
	submitted, runs, jobs := h.submitted(), h.runs(), map[string]Job{}
	for _, j := range h.Jobs {
		jobs[j.ID] = j
	}
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		step, ran := runs[j.ID]
		if s == nil || !ran || j.Lease == 0 {
			continue
		}
		for _, id := range s.parents() {
			switch parent := jobs[id]; { // the list has the newest first, so it has no older state of a parent
			case !parent.Ended || (exited(&parent) && runs[id].finish > step.first):
				found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s started before its parent %s had ended", j.ID, id)})
			case slices.Contains(s.After, id) && parent.State != "succeeded":
				found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s started, although its parent %s has not succeeded", j.ID, id)})
			}
		}
	}
	return found
}

// checkRecords checks that an output has the lines of all attempts, once and in order (law 8). Lines can be missing with a
// reported gap. The last lines of an attempt can be missing after the loss of its supervisor or its host, which alone knew of them.
// A line of a later attempt must then state that.
func checkRecords(h *History) (found []Violation) {
	submitted, ended, runs := h.submitted(), h.ended(), h.runs()
	hasExited, reported := map[string]bool{}, map[string][]int{}
	for _, j := range h.Jobs {
		hasExited[j.ID], reported[j.ID] = exited(&j), j.Reported
	}
	for _, o := range slices.Concat(h.Outputs, h.OldOutputs) {
		wrong := false
		for i := 1; i < len(o.Records); i++ {
			r := o.Records[i]
			wrong = wrong || r.Attempt < o.Records[i-1].Attempt || slices.Contains(o.Records[:i], r)
		}
		r := runs[o.Job]
		if s := submitted[o.Job]; s != nil && o.Complete && o.Gaps == 0 {
			until := min(o.Return, cmp.Or(ended[o.Job], o.Return))
			for i, u := range r.records {
				if slices.Contains(o.Records, u) {
					continue
				}
				later := slices.ContainsFunc(r.records[i+1:], func(v Use) bool { return v.Attempt == u.Attempt && slices.Contains(o.Records, v) })
				supervised := later || (hasExited[o.Job] && u.Attempt == r.lastAttempt())
				lostHost := !slices.Contains(reported[o.Job], u.Attempt) && slices.ContainsFunc(h.Faults, func(f Fault) bool {
					return f.losesHost() && f.canEnd(s.Call, until) && h.Affects(f, r.hosts[i])
				})
				unmarked := u.Attempt < r.lastAttempt() && o.Lost < u.Attempt
				wrong = wrong || supervised || unmarked
				if !wrong && !lostHost {
					// Only a lost supervisor can still explain the missing record.
					wrong = !h.lostSupervisor(r.hosts[i], s.Call, until)
				}
			}
		}
		if wrong {
			found = append(found, Violation{Law: 8, Text: fmt.Sprintf("the attempts of %s printed %v; its reader received %v", o.Job, describe(r.records), describe(o.Records))})
		}
	}
	return found
}

// lostSupervisor reports whether a fault of a host can have killed the shim of a job between its submit and its end.
func (h *History) lostSupervisor(host string, submitted, ended time.Duration) bool {
	return slices.ContainsFunc(h.Faults, func(f Fault) bool {
		return (f.Ends || f.PowerOff) && f.canEnd(submitted, ended) && h.Affects(f, host)
	})
}

// lostEarlierAttempt reports whether an output has a reported gap, and lacks only lines of earlier attempts whose host was lost
// before it could report their end. Controllers may have had no copy by then (docs/reference/attempts.md).
func (h *History) lostEarlierAttempt(o Output) bool {
	if o.Gaps == 0 || len(o.Records) == 0 {
		return false
	}
	r, s := h.runs()[o.Job], h.submitted()[o.Job]
	if s == nil || len(r.records) == 0 || r.records[0].Attempt == r.lastAttempt() {
		return false
	}
	var reported []int
	if i := slices.IndexFunc(h.Jobs, func(j Job) bool { return j.ID == o.Job }); i >= 0 {
		reported = h.Jobs[i].Reported
	}
	for i, u := range r.records {
		hostLost := !slices.Contains(reported, u.Attempt) && slices.ContainsFunc(h.Faults, func(f Fault) bool {
			return (f.PowerOff || f.losesHost()) && f.canEnd(s.Call, h.ended()[o.Job]) && h.Affects(f, r.hosts[i])
		})
		if !slices.Contains(o.Records, u) && (!hostLost || u.Attempt == r.lastAttempt()) {
			return false
		}
	}
	return true
}

func describe(records []Use) (texts []string) {
	for _, r := range records {
		texts = append(texts, fmt.Sprintf("%d:%s", r.Attempt, r.What))
	}
	return texts
}

// checkSecrets checks that the secret of the jobs is in no output, response or log. It counts as law 8, the law of output.
func checkSecrets(h *History) []Violation {
	if len(h.Leaks) == 0 {
		return nil
	}
	return []Violation{{Law: 8, Text: fmt.Sprintf("the secret was found %d times, first in %s", len(h.Leaks), h.Leaks[0])}}
}
