package main

import (
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/diagnosis"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// hint prints what to do after a result, or adds it to the final object. It ignores an empty message.
func (a *app) hint(m suggest.Message) {
	switch {
	case m.IsZero():
	case a.outcome == nil:
		a.say(m)
	default:
		a.outcome.setHint(m)
	}
}

func (a *app) hints(c *client.Client) diagnosis.Finder {
	return diagnosis.Finder{Cluster: a.cluster(c), HasDefaults: project.HasDefaults}
}

// warnOfUnopenedGPU prints a warning about a running job, but only for the first of several jobs. With
// -o json, it leaves the warning to confirmUnopenedGPU.
func (a *app) warnOfUnopenedGPU(w *wire.UnopenedGPU) {
	if a.unopened.CompareAndSwap(nil, w) && a.outcome == nil {
		a.sayAhead(suggest.Text("warning: " + describe.UnopenedText(w)))
	}
}

// confirmUnopenedGPU adds that warning to the final object, unless the job has used its GPU since.
func (a *app) confirmUnopenedGPU(c *client.Client) {
	if a.outcome == nil || a.unopened.Load() == nil {
		return
	}
	w := a.unopened.Swap(nil)
	if j, err := c.Job(a.ctx, w.JobID); err == nil && (j.Used == nil || j.Used.PeakGPUBytes == 0) {
		a.outcome.warn(suggest.Text(describe.UnopenedText(w)))
	}
}

// unusedGPUHint returns the hint for a finished job that did not use its GPU, unless it would repeat a
// warning. The final object always has it.
func (a *app) unusedGPUHint(j *wire.Job) string {
	if w := a.unopened.Load(); w != nil && w.JobID == j.ID && a.outcome == nil {
		return ""
	}
	return diagnosis.UnusedGPUHint(j)
}

// hint prints what to do after the job has ended.
func (r *runner) hint() {
	r.app.confirmUnopenedGPU(r.Client)
	hint := r.app.hints(r.Client).FailureHint(r.app.ctx, r.Job)
	if hint.IsZero() && !r.WarnedOfDriver() {
		hint = suggest.Text(r.app.unusedGPUHint(r.Job))
	}
	r.app.hint(hint)
}

// hintAfterWait prints a hint about the failed jobs. If there is no such hint, it reports the first
// job that did not use its GPU.
func (a *app) hintAfterWait(c *client.Client, views []*wire.JobView) {
	var failed []*wire.Job
	for _, view := range views {
		if view != nil && view.Job.State == model.JobFailed.String() {
			failed = append(failed, &view.Job)
		}
	}
	if hint := a.hints(c).FailureHint(a.ctx, failed...); !hint.IsZero() {
		a.hint(hint)
		return
	}
	leftGPUUnused := func(v *wire.JobView) bool { return v != nil && diagnosis.UnusedGPUHint(&v.Job) != "" }
	if at := slices.IndexFunc(views, leftGPUUnused); at >= 0 {
		a.hint(suggest.Text(a.unusedGPUHint(&views[at].Job)))
	}
}

// hintForService prints a hint about why the latest job of a service failed. Call it when the
// service has failed to start.
func (a *app) hintForService(c *client.Client, s *wire.Service) {
	if s.Job == "" {
		return
	}
	if last, err := c.Job(a.ctx, s.Job); err == nil {
		a.hint(a.hints(c).FailureHint(a.ctx, last))
	}
}
