package history

import "fmt"

// Restored is a job whose attempt was running when a backup with an earlier attempt replaced the cluster.
type Restored struct {
	Job  Job `json:"job"`  // after its end
	Exit int `json:"exit"` // the exit code of the process of that attempt
	// Output is that of all attempts. Only the hosts still have it.
	Output Output `json:"output"`
}

// checkAttempts checks that no output of an earlier attempt is skipped, or reported as lost while a running controller
// has it (law 8).
func checkAttempts(h *History) (found []Violation) {
	for _, o := range h.Attempts {
		if !o.Whole() {
			found = append(found, Violation{Law: 8, Text: fmt.Sprintf("the output of the attempts of %s was 1 to %d; a leader that had missed the first returned %v and %d gaps %s",
				o.Job, o.Want, o.Ranges, o.Gaps, o.Other)})
		}
	}
	return found
}

// checkRestored checks that a job ends with the exit code of its last attempt, not of that in the backup (law 9),
// and that no output is skipped (law 8).
func checkRestored(h *History) (found []Violation) {
	for _, r := range h.Restored {
		if j := r.Job; !exited(&j) || j.Exit == nil || *j.Exit != r.Exit {
			found = append(found, Violation{Law: 9, Text: fmt.Sprintf("after a restore, %s ended with %s %q, exit code %s; its last attempt would return %d", j.ID, j.State, j.Code, number(j.Exit), r.Exit)})
		}
		if o := r.Output; !o.Whole() && o.Gaps == 0 {
			found = append(found, Violation{Law: 8, Text: fmt.Sprintf("after a restore, the output of %s was 1 to %d; its reader received %v without a gap %s", o.Job, o.Want, o.Ranges, o.Other)})
		}
	}
	return found
}
