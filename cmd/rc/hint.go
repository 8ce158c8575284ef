package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/job"
	"rcd/wire"
)

// hint prints what to do after a result, or adds it to the final object. It ignores "".
func (a *app) hint(text string) {
	switch {
	case text == "":
	case a.outcome == nil:
		a.logf("%s", text)
	default:
		a.outcome.mu.Lock()
		defer a.outcome.mu.Unlock()
		a.outcome.result.Hint = human.Clean(text)
	}
}

// hintAfterWait prints job.Cluster.SyncHint for the first of the jobs that has failed without files.
func (a *app) hintAfterWait(c *client.Client, views []*wire.JobView) {
	for _, view := range views {
		if view != nil && job.FailedWithoutFiles(&view.Job) {
			a.hint(a.cluster(c).SyncHint(a.ctx, &view.Job))
			return
		}
	}
}

// hintForService prints job.Cluster.SyncHint for the last job of a service that has not started.
func (a *app) hintForService(c *client.Client, s *wire.Service) {
	if s.Job == "" {
		return
	}
	if last, err := c.Job(a.ctx, s.Job); err == nil {
		a.hint(a.cluster(c).SyncHint(a.ctx, last))
	}
}
