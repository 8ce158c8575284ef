package api

import (
	"context"
	"net/http"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// submitHints holds the HTTP headers with which a client asks for optional features for the jobs
// that it submits, such as a terminal or merged stdout and stderr. They do not
// affect whether a request counts as a retry of an earlier one.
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
	if umask := model.Umask(r.Header.Get(wire.HeaderUmask)); umask != "" {
		if err := umask.Check(); err != nil {
			return nil, badRequest("%s: %v", wire.HeaderUmask, err)
		}
		found[wire.HeaderUmask] = string(umask)
	}
	for _, name := range []string{wire.HeaderMerge, wire.HeaderSurvive, wire.HeaderPrivateGroup} {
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

// setUmask gives a job the submitter's umask, as far as the cluster can store it yet.
func (h submitHints) setUmask(v *view, spec *model.JobSpec) {
	if v.FeatureLevel() >= command.LevelUmask {
		spec.Umask = model.Umask(h[wire.HeaderUmask])
	}
	spec.PrivateGroup = v.FeatureLevel() >= command.LevelPrivateGroup && h[wire.HeaderPrivateGroup] != ""
}

// inheritUmask gives a resubmitted job the umask of the earlier one if the client has sent none.
// The dashboard and Windows have no umask, and must not make private files readable.
func (h submitHints) inheritUmask(earlier *model.Job) {
	if h[wire.HeaderUmask] == "" && earlier.Umask != "" {
		h[wire.HeaderUmask] = string(earlier.Umask)
		if earlier.PrivateGroup {
			h[wire.HeaderPrivateGroup] = "1"
		}
	}
}

// applySubmitHints enables the optional features that the client's headers asked for, on each job
// in submit that can use them. Other jobs are left unchanged, without an error.
func (s *server) applySubmitHints(ctx context.Context, requested submitHints, submit *command.JobEnqueue) error {
	// Only the cluster's feature level (which features all controllers support) is needed. It never
	// decreases, so a possibly stale local read is safe, and avoids delaying the submission.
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
		requested.setUmask(v, j)
		// The programs behind rc ssh and rc forward (OwnProgram) speak a protocol on stdout, which
		// merging in stderr would corrupt.
		j.Merge = merge && j.Kind == model.KindJob && !j.OwnProgram()
		canResume := (j.Preemptible || j.Requeue) && j.HasDirectory() && !j.NoResults
		if survive && j.Retries == 0 && canResume {
			j.Retries = wire.SurvivalRetries
		}
	}
	return nil
}
