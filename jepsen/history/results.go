package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Counter is a line that the process of a job has written about the counter in its directory, which only grows.
type Counter struct {
	Job     string `json:"job"`
	Attempt int    `json:"attempt"` // RC_ATTEMPT
	What    string `json:"what"`    // Found, Wrote or Saved
	Value   int    `json:"value"`
}

// The values of Counter.What.
const (
	Found = "found" // the value at the start of the attempt; 0 without the file
	Wrote = "wrote" // the file has the value
	Saved = "saved" // rc save has succeeded since
)

// progress is how far a job has counted.
type progress struct{ last, saved int }

// progressBefore returns the last value of the attempts of a job before one, and the highest that they have saved.
// With attempt 0, all count.
func progressBefore(lines []Counter, attempt int) (p progress) {
	newest := 0 // the process of a lost attempt can write after the next one has
	for _, c := range lines {
		if attempt != 0 && c.Attempt >= attempt {
			continue
		}
		if c.What == Saved {
			p.saved = max(p.saved, c.Value)
		}
		if c.Attempt >= newest {
			newest, p.last = c.Attempt, c.Value
		}
	}
	return p
}

func (h *History) countersByJob() map[string][]Counter {
	lines := map[string][]Counter{}
	for _, c := range h.Counters {
		lines[c.Job] = append(lines[c.Job], c)
	}
	return lines
}

// checkResults checks that each attempt has found the last value of its job and of its source, or has a note (law 2).
// No note excuses the loss of a value that rc save has stored, nor that of a source without a fault of a host.
func checkResults(h *History) (found []Violation) {
	submitted, ended, lines := h.submitted(), h.ended(), h.countersByJob()
	noted := map[string][]int{} // by mark; rank 0 has the notes of all ranks
	for _, j := range h.Jobs {
		if j.Hosts > 1 && j.Rank == 0 {
			noted[j.Mark] = j.Noted
		}
	}
	for _, j := range h.Jobs {
		j.Noted = slices.Concat(j.Noted, noted[j.Mark])
		for _, c := range lines[j.ID] {
			if c.What != Found {
				continue
			}
			compare := func(p progress, writer string, excusable bool) {
				start := fmt.Sprintf("attempt %d of %s found the counter at %d", c.Attempt, j.ID, c.Value)
				switch {
				case c.Value < p.saved:
					found = append(found, Violation{Law: 2, Text: fmt.Sprintf("%s, and %s had saved %d", start, writer, p.saved)})
				case c.Value < p.last && !slices.Contains(j.Noted, c.Attempt):
					found = append(found, Violation{Law: 2, Text: fmt.Sprintf("%s without a note, and %s had written %d", start, writer, p.last)})
				case c.Value < p.last && !excusable:
					found = append(found, Violation{Law: 2, Text: fmt.Sprintf("%s without a fault, and %s had written %d", start, writer, p.last)})
				}
			}
			compare(progressBefore(lines[j.ID], c.Attempt), "an earlier attempt", true)
			if s := submitted[j.ID]; s != nil && len(s.sources()) > 0 && c == lines[j.ID][0] {
				var sum progress // a job adds the counters of the members of an array
				since := s.Call
				for _, source := range s.sources() {
					if first := submitted[source]; first != nil {
						since = min(since, first.Call)
					}
					p := progressBefore(lines[source], 0)
					sum = progress{sum.last + p.last, sum.saved + p.saved}
				}
				compare(sum, "its source "+strings.Join(s.sources(), " + "), h.endingFaults(since, cmp.Or(ended[j.ID], h.Length)) > 0)
			}
		}
	}
	return found
}

// lostItsSource reports whether a job has ended in the queue, and a parent did not end as it needs, or
// the host of a source was lost, possibly before the upload (docs/reference/files.md).
func (h *History) lostItsSource(s *Submit, j *Job) bool {
	parents := s.parents()
	return j.Lease == 0 && slices.ContainsFunc(h.Jobs, func(parent Job) bool {
		if !slices.Contains(parents, parent.ID) {
			return false
		}
		if !exited(&parent) || (parent.State != "succeeded" && slices.Contains(s.After, parent.ID)) {
			return true
		}
		return slices.Contains(s.sources(), parent.ID) && slices.ContainsFunc(h.Faults, func(f Fault) bool {
			return f.losesHost() && h.Affects(f, hostOf(parent.Devices[0])) && s.Call <= f.End && f.Start <= h.ended()[j.ID]
		})
	})
}

// ResultChecks returns how many attempts have found a value of an earlier one, how many a value of their source,
// and how often rc save has succeeded.
func (h *History) ResultChecks() (continued, read, saves int) {
	for _, c := range h.Counters {
		switch {
		case c.What == Saved:
			saves++
		case c.What != Found || c.Value == 0:
		case c.Attempt > 1:
			continued++
		default:
			read++
		}
	}
	return continued, read, saves
}
