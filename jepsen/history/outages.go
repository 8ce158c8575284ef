package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// maxOutage is the longest acceptable outage. No fault stops a majority of the controllers for more
// than 7 s. A leader needs 5 s to notice that it is unreachable, and an interrupted handshake needs
// 5 s to time out. The remaining 3 s allow for a busy machine.
const maxOutage = 20 * time.Second

// Outage is a period in which no controller responded to a read. A read needs a leader and a majority.
type Outage struct {
	Start, Length time.Duration
	Fault         Fault // the last one that began before the middle of the period, if any
}

func (o Outage) String() string {
	return fmt.Sprintf("%.1f s at %v, after %s", o.Length.Seconds(), o.Start.Round(time.Second), cmp.Or(o.Fault.Name, "no fault"))
}

// Outages returns those of more than a second between the first and the last response, the longest first.
func (h *History) Outages() (outages []Outage) {
	responses := make([]time.Duration, len(h.Reads))
	for i, r := range h.Reads {
		responses[i] = r.Return
	}
	slices.Sort(responses)
	for i := 1; i < len(responses); i++ {
		o := Outage{Start: responses[i-1], Length: responses[i] - responses[i-1]}
		if o.Length <= time.Second {
			continue
		}
		for _, f := range h.Faults {
			if f.Start < o.Start+o.Length/2 {
				o.Fault = f
			}
		}
		outages = append(outages, o)
	}
	slices.SortStableFunc(outages, func(a, b Outage) int { return cmp.Compare(b.Length, a.Length) })
	return outages
}

// checkOutages checks that the cluster is available again soon after each fault, not only after the last one.
func checkOutages(h *History) (found []Violation) {
	if h.Rate == 0 {
		return nil // only runs with random faults record a rate; other histories may have few reads
	}
	for _, o := range h.Outages() {
		if o.Length > maxOutage {
			found = append(found, Violation{Text: "no controller responded for " + o.String()})
		}
	}
	return found
}
