package history

import (
	"fmt"
	"regexp"
	"slices"
	"time"
)

var partID = regexp.MustCompile(`^(.+)-\d+of(\d+)$`)

// division splits the ID of a device into its GPU and its number of parts, which is "" for a whole GPU.
func division(device string) (gpu, parts string) {
	if m := partID.FindStringSubmatch(device); m != nil {
		return m[1], m[2]
	}
	return device, ""
}

// IsPart reports whether a device ID is that of a part of a GPU.
func IsPart(device string) bool {
	_, parts := division(device)
	return parts != ""
}

// mayShare reports whether a device is whole, or is a part that the queued job may get.
func (w Waiting) mayShare(device string) bool {
	return w.Shares || w.Device == device || !IsPart(device)
}

// checkDivisions checks that a GPU is used in one division at a time, whole or in equal parts (law 1).
func checkDivisions(h *History) []Violation {
	return slices.Concat(overlappingLeases(h), overlappingUses(h))
}

// overlappingLeases returns the first read in which two divisions of a GPU have leases.
func overlappingLeases(h *History) []Violation {
	for _, r := range h.Reads {
		leased := map[string]Device{} // by GPU
		for _, d := range r.where(func(d Device) bool { return d.Lease != 0 }) {
			gpu, parts := division(d.ID)
			other, known := leased[gpu]
			if _, otherParts := division(other.ID); known && otherParts != parts {
				text := fmt.Sprintf("%s had %s while %s had %s, on the same GPU", d.Job, d.ID, other.Job, other.ID)
				return []Violation{{Law: 1, Text: text, Steps: []Step{{r.Call, r.Return, r.Node + " returned this state"}}}}
			}
			leased[gpu] = d
		}
	}
	return nil
}

// overlappingUses finds the processes that wrote a record after another division of their GPU had begun.
func overlappingUses(h *History) (found []Violation) {
	begun := map[string][]Use{} // by GPU, in order
	for _, u := range h.Uses {
		gpu, parts := division(u.Device)
		if u.What == Begin {
			begun[gpu] = append(begun[gpu], u)
		}
		if u.What != Finish && u.What != Signal {
			continue
		}
		for _, later := range slices.Backward(begun[gpu]) {
			if later.Lease == u.Lease {
				break
			}
			if _, laterParts := division(later.Device); laterParts != parts {
				found = append(found, Violation{Law: 1, Text: fmt.Sprintf("%s started on %s while %s ran on %s, on the same GPU", later.Job, later.Device, u.Job, u.Device)})
				break
			}
		}
	}
	return found
}

// checkSharing checks that only jobs that state their GPU memory or name a part get one (law 6).
func checkSharing(h *History) (found []Violation) {
	parts := map[string]string{} // by job, of any attempt
	for device, leases := range h.periods() {
		if IsPart(device) {
			for _, lease := range leases {
				parts[lease.job] = device
			}
		}
	}
	for _, u := range h.Uses {
		if IsPart(u.Device) {
			parts[u.Job] = u.Device
		}
	}
	submitted := h.submitted()
	for _, j := range h.Jobs {
		s := submitted[j.ID]
		if asked := s != nil && (s.Shares || s.Part == parts[j.ID]); parts[j.ID] != "" && !asked {
			found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s got the part %s, and did not ask to share a GPU", j.ID, parts[j.ID])})
		}
	}
	return found
}

// lostItsPart reports whether a job ended in the queue because the part that it names ceased to exist.
func (h *History) lostItsPart(s *Submit, j *Job, ended time.Duration) bool {
	return s.Part != "" && j.Code == "no_device" && slices.ContainsFunc(h.Faults, func(f Fault) bool {
		return f.Name == "divide" && f.Start <= ended && s.Call <= f.End+registerWithin
	})
}

// registerWithin is how long a restarted agent may need to register, on a busy machine.
const registerWithin = 20 * time.Second

// partCounts returns how often the run has exercised the parts of GPUs.
func (h *History) partCounts() (common Count, rare []Count) {
	onPart := func(match func(Job, *Submit) bool) int {
		submitted := h.submitted()
		return count(h.Jobs, func(j Job) bool {
			return slices.ContainsFunc(j.Devices, IsPart) && submitted[j.ID] != nil && match(j, submitted[j.ID])
		})
	}
	awaited := map[uint64]bool{}
	for _, r := range h.Reads {
		for _, blocked := range r.where(func(d Device) bool { return d.BlockedBy != "" }) {
			for _, old := range r.where(func(d Device) bool { return d.ID == blocked.BlockedBy }) {
				awaited[old.Lease] = true
			}
		}
	}
	return Count{"jobs on parts of a GPU", onPart(func(Job, *Submit) bool { return true })}, []Count{
		{"jobs that named a part", onPart(func(_ Job, s *Submit) bool { return s.Part != "" })},
		{"holds of a part", onPart(func(_ Job, s *Submit) bool { return s.Kind == "hold" })},
		{"members of arrays on a part", onPart(func(j Job, _ *Submit) bool { return j.Member })},
		{"preemptible jobs on a part", onPart(func(_ Job, s *Submit) bool { return s.Preemptible })},
		{"leases that another division of their GPU waited for", len(awaited)},
	}
}
