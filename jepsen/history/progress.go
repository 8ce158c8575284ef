package history

import "fmt"

// checkProgress checks that a write succeeded in time during each fault that has a WriteLimit.
func checkProgress(h *History) (found []Violation) {
	for _, f := range h.Faults {
		if f.WriteLimit == 0 || (!f.Write.Failed && f.Write.Wait() <= f.WriteLimit) {
			continue
		}
		found = append(found, Violation{
			Text: fmt.Sprintf("no write succeeded within %v during %s", f.WriteLimit, f.Name),
			Steps: []Step{
				{f.Start, f.End, f.Name + " " + f.Target},
				{f.Write.Call, f.Write.Return, "a client waited for its write"},
			},
		})
	}
	return found
}
