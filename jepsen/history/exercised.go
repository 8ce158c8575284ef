package history

import (
	"net/http"
	"slices"
	"strings"
)

// Count is how often a run has exercised something. With 0, the checks of it show nothing.
type Count struct {
	What string
	N    int
}

// LostAttempts is the Count.What of the attempts that were lost with their host, and followed by another.
const LostAttempts = "lost attempts of jobs that ran again"

// RestoredAttempts is the Count.What of the jobs that a drill restores, after the last fault.
const RestoredAttempts = "jobs in a later attempt than that of a restored backup"

// Exercised returns the counts of all features.
func (h *History) Exercised() []Count { return slices.Concat(h.ExercisedByKind()) }

// ExercisedByKind returns the counts of Exercised in two lists. The clients exercise the common
// features all the time. The rare ones need a certain fault, or luck.
func (h *History) ExercisedByKind() (common, rare []Count) {
	submitted, runs := h.submitted(), h.runs()
	ran := func(match func(Job, *Submit) bool) int {
		return count(h.Jobs, func(j Job) bool {
			return submitted[j.ID] != nil && runs[j.ID].records != nil && match(j, submitted[j.ID])
		})
	}
	preemptions, requeues, holds, takeovers := h.Returns()
	continued, read, saves := h.ResultChecks()
	masked := 0
	for _, o := range h.Outputs {
		masked += o.Masked
	}
	lost := 0
	for _, j := range h.Jobs {
		lost += j.Lost
	}
	common = []Count{
		{"jobs whose files were compared with those of their submit", h.FileComparisons()},
		{"jobs in an environment of --setup", ran(func(_ Job, s *Submit) bool { return s.Kind == KindSetup })},
		{"jobs with earlier outputs of --mirror", ran(func(_ Job, s *Submit) bool { return s.Kind == KindMirror && s.Files["./out/last"] != "" })},
		{"members of arrays that ran", ran(func(j Job, _ *Submit) bool { return j.Member })},
		{"steps that started after their parents", ran(func(_ Job, s *Submit) bool { return len(s.parents()) > 0 })},
		{"jobs in slots", ran(func(j Job, _ *Submit) bool { return len(j.Devices) > 0 && strings.Contains(j.Devices[0], "/") })},
		{"jobs of sbatch", ran(func(_ Job, s *Submit) bool { return s.Kind == "slurm" })},
		{"preemptions", preemptions},
		{"requeues", requeues},
		{"outputs of several attempts", count(h.Outputs, func(o Output) bool {
			return len(o.Records) > 0 && o.Records[0].Attempt < o.Records[len(o.Records)-1].Attempt
		})},
		{"masked copies of the secret", masked},
		{"requests that a service has served", count(h.Calls, func(c Call) bool { return c.Status == http.StatusOK })},
	}
	rare = []Count{
		{"jobs whose upload met the start of a fault", ran(func(_ Job, s *Submit) bool { return s.Kind == KindUpload })},
		{"steps with the results of an array", ran(func(_ Job, s *Submit) bool { return len(s.Members) > 0 })},
		{"steps that were cancelled with a parent", count(h.Jobs, func(j Job) bool { return j.Code == "dependency_failed" })},
		{"jobs on several hosts that were preempted", ran(func(j Job, _ *Submit) bool { return j.Rank == 1 && j.Preemptions > 0 })},
		{"jobs that were retried", ran(func(j Job, _ *Submit) bool {
			return slices.ContainsFunc(runs[j.ID].records, func(u Use) bool { return u.Attempt > 1+j.Requeues+j.Preemptions+j.Refusals+j.Unfetched })
		})},
		{LostAttempts, lost},
		{"holds of failed jobs", holds},
		{"takeovers of such holds", takeovers},
		{"attempts that continued the counter of an earlier one", continued},
		{"steps that continued the counter of their sources", read},
		{"calls of rc save", saves},
		{"jobs with a note about their results", count(h.Jobs, func(j Job) bool { return len(j.Noted) > 0 })},
		{"requests that woke a service", count(h.Calls, func(c Call) bool { return c.Status == http.StatusOK && c.Asleep })},
		{"drops and delays of service data (host and leader)", h.HostCallFaults},
		{"drops and delays of service data (follower and leader)", h.FollowerCallFaults},
		{"drains", h.drains(0, h.Length)},
		{"full disks of a host", count(h.Faults, func(f Fault) bool { return f.DiskFull })},
		{"jobs that a host refused or could not start", count(h.Jobs, func(j Job) bool { return j.Refusals > 0 || j.Code == "not_started" })},
		{RestoredAttempts, len(h.Restored)},
	}
	commonVolumes, rareVolumes := h.volumeCounts()
	commonParts, rareParts := h.partCounts()
	common = append(append(common, commonVolumes...), commonParts)
	rare = slices.Concat(rare, rareVolumes, h.groupCounts(), rareParts)
	if n := count(h.OldOutputs, h.lostEarlierAttempt); n > 0 {
		rare = append(rare, Count{"outputs that have since lost an earlier attempt with its host", n})
	}
	return common, rare
}

func count[T any](all []T, match func(T) bool) (n int) {
	for _, each := range all {
		if match(each) {
			n++
		}
	}
	return n
}
