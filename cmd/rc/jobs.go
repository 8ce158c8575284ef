package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

type jobsCmd struct {
	Array     string `arg:"" optional:"" help:"Job array to list. Shows all members unless you pass -n."`
	Limit     int    `short:"n" default:"20" help:"Maximum number of jobs to list."`
	All       bool   `short:"a" help:"List all jobs that match, without a limit."`
	Name      string `placeholder:"NAME" help:"List only jobs with this name."`
	Device    string `placeholder:"DEV" help:"List only jobs on this device or host."`
	Hold      string `placeholder:"ID" help:"List only jobs inside this hold (GPU reservation)."`
	Submitter string `placeholder:"NAME" help:"List only jobs from this submitter."`
	mineFlag
	State string `placeholder:"STATE" help:"List only jobs in this state: queued, assigned, running, succeeded, failed, killed or lost."`
	format
	staleFlag
	watching
}

func (v *jobsCmd) Run(a *app, c *client.Client) error {
	switch {
	case v.Limit < 1:
		return &failure.Usage{Text: "-n must be at least 1; use --all for all jobs"}
	case v.All && a.given("limit"):
		return &failure.Usage{Text: "--all cannot be combined with -n"}
	case v.Array != "" && !describe.IsArrayID(v.Array):
		return &failure.Usage{Text: fmt.Sprintf("%q is not the ID of an array, such as a-12; for one job, use rc describe", v.Array)}
	case v.All, v.Array != "" && !a.given("limit"):
		v.Limit = math.MaxInt
	}
	mine, err := v.mineFlag.submitter(a, c)
	if err == nil && v.Array != "" {
		_, err = c.Array(a.ctx, v.Array) // the list of an unknown one is empty
	}
	if err != nil {
		return err
	}
	which := client.JobsOptions{Limit: v.Limit, Array: v.Array, Name: v.Name, Device: v.Device, Submitter: human.FirstOf(v.Submitter, mine), State: v.State, Hold: v.Hold}
	cut := false
	note := sync.OnceFunc(func() { a.logf("older jobs are not listed; use --all, or -n with a number above %d", v.Limit) })
	err = v.watching.show(a, v.Output, func(since client.Since) (func(io.Writer) error, uint64, error) {
		list, err := job.ListJobs(a.ctx, c, which, since, v.Output)
		// A later message would be in the middle of the list that is redrawn on a terminal.
		if cut = list.Cut; cut && v.Watch && (since.Index == 0 || !term.OnTerminal(a.stderr)) {
			note()
		}
		return func(w io.Writer) error { return describe.JobListing(a.now()).Print(w, v.Output, list.Jobs, nil) }, list.Index, err
	})
	if cut && err == nil {
		note()
	}
	return err
}

// mineFlag selects the jobs of the user.
type mineFlag struct {
	Mine bool `help:"List only your jobs."`
}

type psCmd struct {
	Name string `placeholder:"NAME" help:"List only jobs with this name."`
	mineFlag
	format
	staleFlag
	watching
}

func (v *psCmd) Run(a *app, c *client.Client) error {
	mine, err := v.submitter(a, c)
	if err != nil {
		return err
	}
	return v.watching.show(a, v.Output, func(since client.Since) (func(io.Writer) error, uint64, error) {
		list, index, err := c.RowsSince(a.ctx, describe.PsQuery(mine, v.Name, v.Output), since)
		return func(w io.Writer) error { return describe.PrintPs(w, v.Output, list.Rows, a.now()) }, index, err
	})
}

// submitter returns the submitter whose jobs are listed; "": all.
func (v mineFlag) submitter(a *app, c *client.Client) (string, error) {
	if !v.Mine {
		return "", nil
	}
	return a.conf.Owner(a.ctx, c, a.conf.Submitter)
}

type extendCmd struct {
	Jobs []string `arg:"" name:"job" help:"Full job or hold IDs, followed by the time to add, e.g. 2h. Omit the time to reset only the idle GPU timer."`
	To   string   `placeholder:"WHEN" help:"Set the time limit to a total runtime, e.g. 12h, or an RFC 3339 end time."`
	As   string   `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *extendCmd) Run(a *app, c *client.Client) error {
	by, err := model.ParseDuration(v.Jobs[len(v.Jobs)-1])
	if err == nil {
		v.Jobs = v.Jobs[:len(v.Jobs)-1]
	}
	switch {
	case errors.Is(err, typed.ErrAmbiguous):
		return &failure.Usage{Text: err.Error()}
	case len(v.Jobs) == 0:
		return &failure.Usage{Text: "no job given; add its ID before the time"}
	case err == nil && v.To != "":
		return &failure.Usage{Text: "give either the time to add, e.g. 2h, or --to"}
	case err == nil && by <= 0:
		return &failure.Usage{Text: "the time to add must be above 0; a limit cannot be reduced"}
	}
	return a.each(v.Jobs, func(id string) error {
		extended, text, err := a.cluster(c).Extend(a.ctx, id, human.FirstOf(v.As, a.conf.Submitter), func(j *wire.Job) (time.Duration, error) {
			if v.To == "" {
				return job.LimitPlus(j, by), nil
			}
			return v.newLimit(j)
		})
		if err != nil {
			return err
		}
		a.follow(func() *wire.Job { return extended })
		a.logf("%s", text)
		return nil
	})
}

// newLimit returns the time limit of --to, counted from the start of the job.
func (v *extendCmd) newLimit(job *wire.Job) (time.Duration, error) {
	if d, err := typed.DurationNotTime(v.To); err == nil && d > 0 {
		return d, nil
	} else if errors.Is(err, typed.ErrAmbiguous) {
		return 0, &failure.Usage{Text: "--to: " + err.Error()}
	}
	until, err := time.Parse(time.RFC3339, v.To)
	switch {
	case err != nil:
		return 0, &failure.Usage{Text: fmt.Sprintf("invalid --to %q; use a duration such as 12h or a time such as 2030-01-02T18:00:00Z", v.To)}
	case job.StartedAt == nil:
		return 0, fmt.Errorf("job %s has not started, so it has no end time yet; use a duration for --to", job.ID)
	case !until.After(*job.StartedAt):
		return 0, fmt.Errorf("job %s started at %s, after %s; use a later time", job.ID, human.LocalTime(*job.StartedAt), v.To)
	}
	return until.Sub(*job.StartedAt), nil
}
