package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

type killCmd struct {
	Jobs   []string `arg:"" optional:"" name:"job" help:"Full IDs of jobs or arrays."`
	Mine   bool     `help:"Stop all your jobs, GPU reservations, file transfers and services."`
	Name   string   `placeholder:"NAME" help:"Stop all jobs and GPU reservations with this name that belong to you, or to --user if given."`
	User   string   `placeholder:"NAME" help:"Stop all of this submitter's jobs, GPU reservations, file transfers and services (admin)."`
	Reason string   `placeholder:"TEXT" help:"Reason for stopping the jobs, shown to their owner."`
	As     string   `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *killCmd) options(by string) client.KillOptions {
	return client.KillOptions{Submitter: by, Reason: strings.TrimSpace(v.Reason)}
}

func (v *killCmd) Run(a *app, c *client.Client) error {
	a.ctx = overload.Urgent(a.ctx)
	by, all := human.FirstOf(v.As, a.conf.Submitter), v.Mine || v.User != "" || v.Name != ""
	if err := job.CheckPublic("the reason", v.Reason); err != nil {
		return err
	}
	if err := model.CheckKillReason(v.options(by).Reason); err != nil {
		return &failure.Usage{Text: err.Error()}
	}
	switch {
	case v.Name == "" && a.given("name"): // in a script, a variable without a value
		return &failure.Usage{Text: "name is empty; omit it, or give it a value"}
	case v.Name != "" && len(v.Jobs) > 0:
		return &failure.Usage{Text: "give either job IDs or --name"}
	case v.Mine && v.User != "", all && len(v.Jobs) > 0:
		return &failure.Usage{Text: "give only one of job IDs, --mine and --user"}
	case !all && len(v.Jobs) == 0:
		return &failure.Usage{Text: "no job given; add its ID, or use --mine for all your jobs"}
	case len(v.Jobs) == 1 && describe.IsArrayID(v.Jobs[0]):
		return a.reportArrayKill(c, v.Jobs[0], a.cluster(c).Kill(a.ctx, v.Jobs[0], v.options(by)), false)
	case len(v.Jobs) == 1:
		return a.reportKill(c, v.Jobs[0], c.KillWith(a.ctx, v.Jobs[0], v.options(by)))
	}
	if all {
		return v.ofOwner(a, c, by)
	}
	rows, err := a.cluster(c).RowsOf(a.ctx, v.Jobs)
	if err != nil {
		return err
	}
	return v.killAll(a, c, rows, by)
}

// killAll stops v.Jobs, which have these rows.
func (v *killCmd) killAll(a *app, c *client.Client, rows []wire.JobRow, by string) error {
	results := a.cluster(c).KillAll(a.ctx, rows, v.Jobs, v.options(by))
	if a.interrupted() {
		return a.endInterrupted("interrupted; some jobs may not have been stopped", suggest.RC("Check", "ps"))
	}
	return a.each(v.Jobs, func(id string) error {
		if describe.IsArrayID(id) {
			return a.reportArrayKill(c, id, results[id], true)
		}
		return a.unlessEnded(c, id, a.reportKill(c, id, results[id]))
	})
}

// ofOwner stops the jobs and then the services that --mine, --user and --name select, or reports that there are none.
// In this order, no device of a service goes to one of the jobs, and no restart comes between the two steps.
func (v *killCmd) ofOwner(a *app, c *client.Client, by string) error {
	owner, err := v.owner(a, c, by)
	if err != nil {
		return err
	}
	var rows []wire.JobRow
	if v.Jobs, rows, err = a.cluster(c).JobsOf(a.ctx, owner, v.Name); err != nil {
		return err
	}
	if len(v.Jobs) > 0 {
		err = v.killAll(a, c, rows, by)
	}
	if a.interrupted() || failure.CodeOf(err) == failure.ExitUnreachable {
		return err
	}
	services, stopErr := v.stopServices(a, a.cluster(c), owner, by)
	if err := cmp.Or(err, stopErr); err != nil || len(v.Jobs)+services > 0 {
		return err
	}
	if v.Name == "" {
		a.logf("%s has no running or queued jobs", owner)
	} else {
		a.logf("%s has no running or queued jobs with the name %q", owner, v.Name)
	}
	return nil
}

// owner returns the submitter of --mine or --user.
func (v *killCmd) owner(a *app, c *client.Client, by string) (string, error) {
	who, err := c.Whoami(a.ctx)
	if err != nil {
		return "", err
	}
	me := human.FirstOf(who.Name, by)
	if v.User != "" && v.User != me && who.Role != model.RoleAdmin.String() {
		return "", failure.Forbidden("only an administrator can stop " + v.User + "'s jobs; use --mine for yours")
	}
	return human.FirstOf(v.User, me), nil
}

// unlessEnded returns the error of stopping one of several jobs, or nil if that job had already ended.
func (a *app) unlessEnded(c *client.Client, id string, err error) error {
	if !errors.Is(err, client.ErrNotCancellable) && !failure.HasCode(err, failure.CodeNotReleasable) {
		return err
	}
	ended, readErr := c.Job(a.ctx, id)
	if readErr != nil || ended.FinishedAt == nil && !errors.Is(err, client.ErrNotCancellable) {
		return err
	}
	a.follow(func() *wire.Job { return ended })
	a.logf("%s had already ended%s", describe.JobName(ended), describe.HowEnded(ended))
	return nil
}

// reportKill prints the state of a job after the request to kill it, unless that has failed with err.
func (a *app) reportKill(c *client.Client, id string, err error) error {
	if err != nil {
		return err
	}
	// The response only confirms that the request was accepted.
	ctx, cancel := context.WithTimeout(a.ctx, job.CleanupTimeout)
	defer cancel()
	job, err := c.Job(ctx, id)
	switch {
	case err != nil && a.interrupted():
		return a.endInterrupted("interrupted; stopping job "+id, suggest.RC("Wait for it", "wait", id))
	case err != nil:
		a.say(failure.Message(err).Within("stopping job "+id+", but could not read its state: ", "").
			With(suggest.RC("Wait for it", "wait", id)))
	default:
		a.follow(func() *wire.Job { return job })
		a.logf("%s", describe.Stop(job))
	}
	return nil
}

type releaseCmd struct {
	Jobs  []string `arg:"" name:"job" help:"Full IDs of holds or jobs, or the devices that you hold (HOST:NAME)."`
	As    string   `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	Force bool     `help:"End the job or hold even if the host is unreachable. The device stays out of service (admin)."`
	resultFlag
}

func (v *releaseCmd) Run(a *app, c *client.Client) error {
	a.ctx = overload.Urgent(a.ctx)
	if len(v.Jobs) == 1 {
		return v.release(a, c, v.Jobs[0])
	}
	rows, err := a.cluster(c).RowsOf(a.ctx, v.Jobs)
	if err != nil {
		return err
	}
	return a.each(slices.Concat(job.StopOrder(rows, v.Jobs)...), func(name string) error {
		return a.unlessEnded(c, name, v.release(a, c, name))
	})
}

func (v *releaseCmd) release(a *app, c *client.Client, id string) error {
	job, inside, err := a.cluster(c).Release(a.ctx, id, human.FirstOf(v.As, a.conf.Submitter), v.Force)
	if err != nil {
		return err
	}
	a.follow(func() *wire.Job { return job })
	defer a.remindToFetch(c, job.ID, v.As)
	switch {
	case client.Terminal(job) && len(inside) > 0:
		a.say(suggest.Text("released " + job.ID + "; its device is free when the jobs inside have stopped").
			With(suggest.RC("Wait for them", append([]string{"wait"}, inside...)...)))
		if a.interrupted() {
			return failure.Exit(failure.ExitInterrupted)
		}
	case a.interrupted():
		a.logf("%s", describe.Stop(job))
		return failure.Exit(failure.ExitInterrupted)
	case client.Terminal(job) && describe.Reported(job):
		a.logf("released %s", job.ID)
	default:
		a.logf("%s", describe.Stop(job))
	}
	return nil
}
