package api

import (
	"context"
	"net/http"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// submitHints holds the headers that request optional behavior for a submission. Older controllers
// ignore them, and they do not affect whether a request is a duplicate.
type submitHints map[string]string

// submitHintsIn validates and returns a request's optional submission headers.
func submitHintsIn(r *http.Request) (submitHints, error) {
	found := submitHints{}
	if screen := model.Screen(r.Header.Get(wire.HeaderScreen)); screen != "" {
		if err := screen.Check(); err != nil {
			return nil, badRequest("%s: %v", wire.HeaderScreen, err)
		}
		found[wire.HeaderScreen] = string(screen)
	}
	for _, name := range []string{wire.HeaderMerge, wire.HeaderSurvive} {
		n, err := numberIn(r, name)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			found[name] = "1"
		}
	}
	return found, nil
}

// applySubmitHints applies the optional headers to the jobs that support them.
func (s *server) applySubmitHints(ctx context.Context, requested submitHints, submit *command.JobEnqueue) error {
	// The feature level never decreases, so a stale read is enough and does not delay the
	// submission.
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || v.FeatureLevel() < command.LevelMerge {
		return err
	}
	jobs := submit.Jobs
	if v.FeatureLevel() >= command.LevelScreen && len(jobs) == 1 && !submit.HasTemplate() && jobs[0].CanUseScreen() {
		jobs[0].Screen = model.Screen(requested[wire.HeaderScreen])
	}
	merge, survive := requested[wire.HeaderMerge] != "", requested[wire.HeaderSurvive] != ""
	for i := range jobs {
		j := &jobs[i]
		// rc's own programs speak a protocol on stdout, so their stderr must not be merged into it.
		j.Merge = merge && j.Kind == model.KindJob && !j.OwnProgram()
		canResume := (j.Preemptible || j.Requeue) && j.HasDirectory() && !j.NoResults
		if survive && j.Retries == 0 && canResume {
			j.Retries = wire.SurvivalRetries
		}
	}
	return nil
}
