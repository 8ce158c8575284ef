package sim

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// Below the level of results, the report of an end does not say whether the program has started. The
// lease table presumes that it has, unless the start failed; see model.Job.WorkState. A job that
// resumes such an attempt needs its results, and is cancelled if they are gone.

// presumedRun is such an attempt whose program has not started.
type presumedRun struct {
	model.JobRef
	host string
	gone bool // its host was lost, was old, or has reported that the directory does not exist
}

// recordPresumedRuns records the attempts that the entry presumes to have run, and whose results
// can no longer be stored.
func (s *step) recordPresumedRuns() {
	for i, c := range s.commands {
		if !s.accepted(i) || s.results[i].Code != command.OK {
			continue
		}
		switch b := c.Body.(type) {
		case *command.JobFinish:
			presumed := s.old.FeatureLevel() < command.LevelResults && b.End != model.EndStartFailed
			if presumed && s.lastRun(b.Job) == nil {
				s.presumed[b.Job] = &presumedRun{JobRef: b.JobRef, host: b.Host}
			}
		case *command.ResultsReport:
			if r := s.presumed[b.Job]; r != nil && r.JobRef == b.JobRef && b.Unsaved == model.UnsavedDeleted {
				r.gone = true
			}
		}
	}
	for _, r := range s.presumed {
		hostLost := !hasDevices(s.now, r.host) || s.now.Agent(r.host).WrittenOff
		r.gone = r.gone || hostLost || s.oldAgents[r.host]
	}
}

// lacksPresumedRun reports whether a job that has not run resumes a presumedRun whose results are
// gone. sourcesOf omits that source, because it has no files that the job must get.
func (x *checker) lacksPresumedRun(j *model.Job) bool {
	isGone := func(n uint64) bool { return x.presumed[n] != nil && x.presumed[n].gone }
	for j != nil && !x.hasRun(j.Number) {
		resumed := x.specs[j.Note].Resume
		if !x.hasRun(resumed) && slices.ContainsFunc(x.ranksOf(resumed), isGone) {
			return true
		}
		j = x.rows[resumed]
	}
	return false
}
