package main

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/fetch"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

const (
	// reminderWait limits how long a slow host can delay a command that has already succeeded.
	reminderWait = 5 * time.Second
	// maxReminders limits the jobs of a hold that are checked, because each check starts a copy.
	maxReminders = 8
)

// remindToFetch points out the unfetched results of a job, or of the newest jobs in a hold. id may be "".
func (a *app) remindToFetch(c *client.Client, id, submitter string) {
	if id == "" {
		return
	}
	ctx, cancel := overload.WithTimeout(a.ctx, reminderWait)
	defer cancel()
	stopped, err := c.Job(ctx, id)
	if err != nil {
		return
	}
	jobs := []wire.Job{*stopped}
	if stopped.Kind == describe.KindHold {
		inside, _ := c.Jobs(ctx, client.JobsOptions{Hold: id}) // a reminder must not fail the command
		jobs = append(jobs, inside...)
	}
	var ids []string
	for _, j := range jobs {
		owner := cmp.Or(j.HeldAfter, j.ID)
		hasResults := j.HeldAfter != "" || describe.HasDirectory(&j)
		if hasResults && len(ids) < maxReminders && !slices.Contains(ids, owner) {
			ids = append(ids, owner)
		}
	}
	lines, cluster := make([]suggest.Message, len(ids)), a.cluster(c)
	var checks sync.WaitGroup
	for i, id := range ids {
		checks.Go(func() { lines[i] = fetch.UnfetchedText(ctx, cluster, id, submitter) })
	}
	checks.Wait()
	a.warnOfFetch(nil, slices.DeleteFunc(lines, suggest.Message.IsZero))
}

// jobOfService returns the ID of a service's newest job, or "" if it is unknown.
func (a *app) jobOfService(c *client.Client, name string) string {
	s, err := c.Service(a.ctx, name)
	if err != nil {
		return ""
	}
	return s.Job
}
