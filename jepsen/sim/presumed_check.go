package sim

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// Below feature level 4 (command.LevelResults), the report that a job has ended does not say
// whether its program ever started. The lease table presumes that it did, unless the start failed;
// see model.Job.WorkState. A job that resumes such an attempt needs the attempt's results, and is
// canceled if they are gone.

// presumedRun is an attempt that the lease table presumes to have run, although its program never
// started.
type presumedRun struct {
	model.JobRef
	host string
	gone bool // its host was lost, or reported that the directory does not exist
}

// recordPresumedRuns records each presumedRun that the current log entry creates. It also marks as
// gone those whose results can no longer be stored.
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
		r.gone = r.gone || hostLost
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
