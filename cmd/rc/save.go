package main

import (
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/auth/login"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

type saveCmd struct {
	Quiet bool `short:"q" help:"Print only errors."`
	resultFlag
}

// saveProgressEvery is the interval between progress messages, which appear in the job's logs.
const saveProgressEvery = 15 * time.Second

func (v *saveCmd) Run(a *app) error {
	// A login in the account of the job must not replace its token, which names the attempt.
	a.conf = config.Config{Config: login.OfJob(a.env), Env: a.env, Clock: a.conf.Clock}
	if a.conf.Err != nil {
		return notInJob(a.env("RC_JOB_ID"))
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	cluster := a.cluster(c)
	if v.Quiet {
		cluster.Events = nil
	}
	id, stored, err := cluster.Save(a.ctx, saveProgressEvery)
	if err != nil && a.interrupted() {
		a.logf("interrupted; the host may still store the results")
		return failure.Exit(failure.ExitInterrupted)
	} else if err != nil {
		return err
	}
	a.follow(func() *wire.Job { return &wire.Job{ID: id, Work: &wire.Work{Stored: &stored}} })
	if v.Quiet && a.outcome != nil {
		a.logf("%s", job.Saved{JobID: id, Stored: stored})
	}
	return nil
}

// notInJob returns the error of rc save without the token of a job. id is the value of RC_JOB_ID.
func notInJob(id string) error {
	if id != "" {
		return &failure.Usage{Text: client.ErrNotInJob.Error()}
	}
	return failure.Misuse(suggest.Text("rc save works only inside a job").
		With(suggest.Template("From here, use", "exec", "JOB", "--", "rc", "save")))
}
