package sim

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// This file has the load and the check for one promise: a job survives as many crashes as it has retries.
// nextAttempt checks that it survives no more.

// makeStoppable lets some trainings be jobs that rc run submits with --preemptible. Package api gives them
// their retries before the log has them, so the clients stand in for it.
func (c *clients) makeStoppable(s *model.JobSpec) {
	if !c.w.options.crashes || c.w.rng.IntN(2) == 0 {
		return
	}
	// A simulated program begins anew in each attempt, so with Requeue it might never finish within its limit.
	s.Preemptible, s.Retries = true, wire.SurvivalRetries
}

func hasDefaultRetries(s model.JobSpec) bool {
	return (s.Preemptible || s.Requeue) && s.HasDirectory() && s.Retries == wire.SurvivalRetries
}

// retriesOf returns how many retries a job has used, on all its hosts.
func (x *checker) retriesOf(job uint64) (used uint32) {
	for _, n := range x.ranksOf(job) {
		used += x.retries[n]
	}
	return used
}

// lostToCrash checks that a job that ends as lost has no retry left, or a documented reason to use none.
func (s *step) lostToCrash(was, is *model.Job) {
	spec := s.specs[is.Note]
	switch {
	case !was.State.Active(), spec.Kind != model.KindJob, spec.Hold != 0, is.Serves != nil:
	case is.KillRequested && is.KillCause != model.KillByHost:
	case spec.Files: // only its host has them
	case is.Hosts > 1 && s.hadEndedElsewhere(is):
	case s.retriesOf(is.Number) < spec.Retries:
		s.fail("job %d is lost (%s), and has used %d of its %d retries", is.Number, is.EndReason, s.retriesOf(is.Number), spec.Retries)
	case hasDefaultRetries(spec):
		s.w.count("stoppable job lost after its last retry")
	case spec.Retries > 0:
		s.w.count("job lost after its last retry")
	case spec.Preemptible || spec.Requeue:
		s.w.count("stoppable job without retries lost")
	}
}

// hadEndedElsewhere reports whether a rank has an end that no retry may undo: an earlier one, or one of its own.
func (s *step) hadEndedElsewhere(j *model.Job) bool {
	return slices.ContainsFunc(s.ranksOf(j.Number), func(n uint64) bool {
		was, is := s.old.Job(n), s.now.Job(n)
		if was == nil || is == nil || was.State.Terminal() {
			return true
		}
		_, reported := s.reportedEnd(was)
		return n != j.Number && reported && is.State.Terminal()
	})
}
